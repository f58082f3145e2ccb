import type { Clock } from "./clock.ts";

/** The ratio of a limit to the one that ran out before it. Few attempts are then spent in vain. */
const growth = 3;
/** The longest limit of a step that sets none of its own. No request of the client waits longer. */
const defaultMaxMs = 300_000;

export interface StepLimits {
  /** Names the step in errors, such as "a slice of the purge". */
  readonly name: string;
  /** The limit of an attempt, until one has run out of time. */
  readonly firstMs: number;
  /** For a step that has no caller's deadline, or that delays others while it waits. */
  readonly maxMs?: number;
}

export interface StepAttempt {
  readonly limitMs: number;
  /** @returns whether the attempt has run out of time, and the next has a longer limit */
  end(hasSucceeded: boolean): boolean;
}

/**
 * The timeout of an inner step that is repeated. The first limit is short, so that a lost message or a failed
 * node is noticed soon. Each attempt that runs out of time lengthens it, or a step that is merely slow would
 * fail for ever (R144). A quick success shortens it again, so steps of unlike duration must not share one.
 */
export class StepTimeout {
  readonly #clock: Pick<Clock, "nowMs">;
  readonly #limits: StepLimits;
  /** The limit that earlier attempts call for. It counts only above the first. */
  #neededMs = 0;
  /** The limit that has run out last; undefined after a success. */
  #exceededMs: number | undefined;

  constructor(clock: Pick<Clock, "nowMs">, limits: StepLimits) {
    this.#clock = clock;
    this.#limits = limits;
  }

  /**
   * @param leftMs - the time until the caller's deadline
   * @param firstMs - replaces that of the limits, for a step whose size varies
   */
  begin(leftMs: number = Number.POSITIVE_INFINITY, firstMs: number = this.#limits.firstMs): StepAttempt {
    const { maxMs = defaultMaxMs } = this.#limits;
    const fullMs = Math.min(Math.max(firstMs, this.#neededMs), maxMs);
    const limitMs = Math.min(fullMs, leftMs);
    const startMs = this.#clock.nowMs();
    const end = (hasSucceeded: boolean): boolean => {
      const tookMs = this.#clock.nowMs() - startMs;
      if (hasSucceeded) {
        this.#neededMs = Math.min(this.#neededMs, Math.ceil(growth * tookMs));
        this.#exceededMs = undefined;
        return false;
      }
      // A peer gives up shortly before the limit. A much earlier failure has another cause.
      if (tookMs < fullMs / 2) return false;
      this.#neededMs = Math.max(this.#neededMs, growth * fullMs);
      this.#exceededMs = Math.round(limitMs);
      return fullMs < maxMs;
    };
    return { limitMs, end };
  }

  /** Adds the limit to the description of a failure, if an attempt has run out of time. */
  explain(detail: string): string {
    if (this.#exceededMs === undefined) return detail;
    return `${detail} (${this.#limits.name} exceeded its limit of ${this.#exceededMs} ms)`;
  }
}
