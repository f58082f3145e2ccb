import type { GroupId, LeaderTiming, WriteResponse } from "#proto";
import type { Clock } from "#runtime";

/** A write that spends less time on its leader is not reported on. */
const reportedMsMin = 20;

/** How long a write has waited before it was proposed. A write that never waits has none. */
export type Waits = Partial<Omit<LeaderTiming, "commitMs">>;

/** Measures where a write's time went on its leader, for the log of slow requests. */
export class WriteTiming {
  readonly #clock: Clock;
  #group = 0;
  #index = 0;
  #commitMs = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Starts a wait.
   * @returns a function that ends it, and returns all waits so far
   */
  wait(kind: keyof Waits, before: Waits | undefined): () => Waits {
    const startMs = this.#clock.nowMs();
    return () => ({ ...before, [kind]: (before?.[kind] ?? 0) + this.#clock.nowMs() - startMs });
  }

  /**
   * Adds the timing to the response of a slow write. The entry's timestamp tells when it was proposed, so the
   * clock is read only once per entry.
   * @param index - of the entry that has just been applied
   */
  annotate(response: WriteResponse, group: GroupId, index: number, waits: Waits | undefined): WriteResponse {
    if (group !== this.#group || index !== this.#index) {
      this.#group = group;
      this.#index = index;
      this.#commitMs = Math.max(0, Math.round((this.#clock.wallMicros() - response.clockMicros) / 1000));
    }
    const commitMs = this.#commitMs;
    if (waits === undefined && commitMs < reportedMsMin) return response;
    const { queueMs = 0, snapshotMs = 0, lockMs = 0 } = waits ?? {};
    if (queueMs + snapshotMs + lockMs + commitMs < reportedMsMin) return response;
    return { ...response, timing: { queueMs, snapshotMs, lockMs, commitMs } };
  }
}
