/** The rounds of an archiver after its stop. @module */
import { formatTime } from "#proto/times";
import { sleep } from "../base/environment.ts";
import { BackupError } from "../base/errors.ts";
import type { Appender, AppenderParts, ArchiverOptions } from "./appender.ts";
import { paceMsOf } from "./source.ts";

/** How long a feed may take beyond its pace to deliver a write. */
const deliveryMsMax = 2_000;
const roundPauseMs = 100;

/** How long a stop waits for the last writes. */
export function lastWritesMsMax({ intervalMs }: ArchiverOptions): number {
  return paceMsOf(intervalMs) + deliveryMsMax;
}

/** Makes the writes restorable that were acknowledged before a stop, and reports if they are not (R80). */
export class LastWrites {
  readonly #parts: AppenderParts;
  readonly #appender: Appender;
  readonly #endMs: number;
  /** The time that must become restorable. Undefined until the cluster has reported it. */
  #neededMicros: number | undefined;

  constructor(parts: AppenderParts, appender: Appender) {
    this.#parts = parts;
    this.#appender = appender;
    this.#endMs = parts.clock.nowMs() + lastWritesMsMax(parts);
  }

  /**
   * Runs rounds until the writes are restorable or the time is up, and then stores the last segment.
   * @returns false if another archiver has appended first
   */
  async archive(): Promise<boolean> {
    const { clock, retries, fail } = this.#parts;
    const appender = this.#appender;
    // The first round finds the keyspaces that were created just before the stop.
    if (!(await appender.round(false))) return false;
    retries.run("the time of the last write", () => this.#requestTime()).catch(fail);
    while (!this.#areRestorable && this.#hasTime) {
      appender.advanceTo(this.#neededMicros ?? 0);
      await sleep(clock, roundPauseMs);
      if (!(await appender.round(false))) return false;
    }
    return appender.round(true);
  }

  /** @throws BackupError unless the writes are restorable */
  check(): void {
    if (this.#areRestorable) return;
    const { safeMicros } = this.#appender.health;
    const state = safeMicros === 0 ? "no time" : `no time after ${formatTime(safeMicros)}`;
    const what = `stopped without the last writes: ${state} is restorable for all keyspaces`;
    throw new BackupError("unavailable", `${what}\n  start the archiver again to store them`);
  }

  get #areRestorable(): boolean {
    return this.#neededMicros !== undefined && this.#appender.health.safeMicros >= this.#neededMicros;
  }

  get #hasTime(): boolean {
    return this.#parts.clock.nowMs() < this.#endMs;
  }

  async #requestTime(): Promise<void> {
    if (this.#hasTime) this.#neededMicros = await this.#appender.latestWriteMicros();
  }
}
