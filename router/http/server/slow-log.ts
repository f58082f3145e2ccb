import type { NodeId } from "#proto";
import type { CallTiming } from "#router/routing";
import type { Clock, Logger } from "#runtime";

/** Limits the lines of a process, because an overload makes every request slow. */
const linesPerSecondMax = 10;

export interface SlowLogOptions {
  /** Requests that take at least this long are logged. */
  readonly thresholdMs: number;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly nodeName: (node: NodeId) => string;
  /** `Router.endedCall` */
  readonly endedCall: () => CallTiming | undefined;
}

/** The log of slow requests, shared by all listeners of a process. It never holds a key, value or token. */
export class SlowLog {
  readonly thresholdMs: number;
  readonly endedCall: () => CallTiming | undefined;
  readonly #options: SlowLogOptions;
  #secondEndMs = Number.NEGATIVE_INFINITY;
  #lines = 0;
  #suppressed = 0;

  constructor(options: SlowLogOptions) {
    this.#options = options;
    this.thresholdMs = options.thresholdMs;
    this.endedCall = options.endedCall;
  }

  /**
   * Logs a request that has just ended, or counts it if the limit is reached.
   * @param startMs - when the request began, on the monotonic clock
   * @param describe - returns the fields that name the request and its outcome
   * @param call - the request's last call to a shard, if its callback is no longer running
   */
  add(startMs: number, describe: () => object, call?: CallTiming): void {
    const { clock, logger } = this.#options;
    const nowMs = clock.nowMs();
    if (nowMs >= this.#secondEndMs) {
      this.#secondEndMs = nowMs + 1_000;
      this.#lines = 0;
    }
    if (++this.#lines > linesPerSecondMax) {
      if (++this.#suppressed === 1) clock.after(this.#secondEndMs - nowMs, () => this.#reportSuppressed());
      return;
    }
    const last = call ?? this.endedCall();
    const where = last === undefined ? {} : this.#fieldsOf(last, startMs);
    logger.warn({ ...describe(), total_ms: Math.round(nowMs - startMs), ...where }, "slow request");
  }

  #reportSuppressed(): void {
    this.#options.logger.warn({ count: this.#suppressed }, "further slow requests were not logged");
    this.#suppressed = 0;
  }

  #fieldsOf(call: CallTiming, startMs: number): object {
    const { keyspace, shard, leader, node, attempts, retryMs, retryReason, attemptMs, onLeader } = call;
    const { nodeName } = this.#options;
    const { queueMs = 0, snapshotMs = 0, lockMs = 0, commitMs = 0 } = onLeader ?? {};
    const restMs = attemptMs - queueMs - snapshotMs - lockMs - commitMs;
    const phases = Object.entries({
      before: call.startMs - startMs,
      retries: retryMs,
      leader_queue: queueMs,
      snapshot_pause: snapshotMs,
      lock_wait: lockMs,
      commit: commitMs,
      [onLeader === undefined ? "replica" : "network"]: restMs,
    });
    return {
      keyspace,
      shard,
      leader: leader === undefined ? undefined : nodeName(leader),
      sent_to: node === undefined ? undefined : nodeName(node),
      attempts,
      retry_reason: retryReason === "" ? undefined : retryReason,
      phases_ms: Object.fromEntries(
        phases.flatMap(([name, ms]) => (ms < 0.5 ? [] : [[name, Math.round(ms)]])),
      ),
    };
  }
}
