import type { Kvorum, Live, Value } from "kvorum";

/** Each instance calls this every 5 s. An instance that stops is removed after 15 s. */
export async function announce(kv: Kvorum, service: string, address: string): Promise<void> {
  const key = `services/${service}/${address}`;
  // A touch renews the TTL without notifying watchers.
  const { ok } = await kv.touch(key, "15s");
  if (!ok) await kv.put(key, { since: new Date().toISOString() }, { ttl: "15s" });
}

/** Returns a live map of the instances: `[...list.keys()]` has their addresses. */
export function follow(kv: Kvorum, service: string): Promise<Live<Value>> {
  return kv.at(`services/${service}/`).live({});
}
