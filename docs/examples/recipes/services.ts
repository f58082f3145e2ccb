import { type Kvorum, KvorumError, type Live, type Value } from "kvorum";

/** Registers an instance until `signal` aborts. If the process dies, its keys vanish together within 15 s. */
export async function register(
  kv: Kvorum,
  service: string,
  address: string,
  signal: AbortSignal,
): Promise<void> {
  while (!signal.aborted) {
    try {
      await using lease = await kv.lease({ ttl: "15s" });
      await kv.put(`services/${service}/${address}`, { since: new Date().toISOString() }, { lease });
      await kv.put(`addresses/${address}`, service, { lease });
      // A lost lease cannot be renewed, so the loop registers again with a new one.
      const ended = AbortSignal.any([signal, lease.lost]);
      if (!ended.aborted) await new Promise((resolve) => ended.addEventListener("abort", resolve));
    } catch (error) {
      // Register again after an outage, which can also end the new lease.
      if (!(KvorumError.is(error) && (error.retryable || error.code === "no_such_lease"))) throw error;
    }
  }
}

/** Returns a live map of the instances: `[...list.keys()]` has their addresses. */
export function follow(kv: Kvorum, service: string): Promise<Live<Value>> {
  return kv.at(`services/${service}/`).live({}, { onInvalid: "skip" });
}
