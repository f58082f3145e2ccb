import { defaultSeams } from "#client/requests";
import type { Api } from "./api.ts";

/**
 * The server's wall clock, in µs since 1970. Its `Date` header has whole seconds, so the result is the time
 * within that second which is nearest to the local clock.
 */
export async function serverTimeMicros(api: Pick<Api, "call">): Promise<number> {
  const { headers } = await api.call({ method: "GET", path: "/healthz" });
  const localMs = Math.floor(defaultSeams.wallMs());
  const secondMs = Date.parse(headers.get("date") ?? "");
  return 1_000 * (Number.isNaN(secondMs) ? localMs : Math.min(Math.max(localMs, secondMs), secondMs + 999));
}
