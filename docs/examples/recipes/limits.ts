import type { Kvorum } from "kvorum";

/** @returns the time at which the user may retry, or undefined if the request is allowed */
export async function limitOf(kv: Kvorum, user: string, perMinute: number): Promise<Date | undefined> {
  // Only the first request sets the TTL, so it starts the window.
  const { value, expires } = await kv.increment(`limits/${user}`, 1, { ttl: "1m" });
  return value > perMinute ? expires : undefined;
}
