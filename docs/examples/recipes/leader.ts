import { type Kvorum, KvorumError, type Lock } from "kvorum";

/** Runs `lead` in one of the calling processes at a time. `lead` must return when `stop` aborts. */
export async function campaign(
  kv: Kvorum,
  address: string,
  lead: (stop: AbortSignal, lock: Lock) => Promise<void>,
  signal: AbortSignal,
): Promise<void> {
  while (!signal.aborted) {
    try {
      await using lock = await kv.lock("leader", { ttl: "5s", value: address, wait: Infinity, signal });
      await lead(AbortSignal.any([lock.lost, signal]), lock).catch((error: unknown) => {
        // Campaign again after losing the lock, whichever error the loss has caused.
        if (!lock.lost.aborted) throw error;
      });
    } catch (error) {
      // Campaign again after losing the connection.
      if (!signal.aborted && !(KvorumError.is(error) && error.retryable)) throw error;
    }
  }
}

export async function leaderAddress(kv: Kvorum): Promise<unknown> {
  return (await kv.get("leader"))?.value;
}
