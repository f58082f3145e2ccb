import { plural } from "#runtime";
import type { Io } from "../command.ts";
import { durationText } from "./plan.ts";
import { type ProgressDisplay, progressDisplay } from "./progress.ts";

/** The time between two lines without a terminal. A shorter command prints none. */
const lineMs = 10_000;

/** Shows on stderr how far each phase of a restore or an import is. */
export class KeyProgress {
  readonly #io: Io;
  readonly #display: ProgressDisplay;
  #shownMs: number;
  #isVisible = false;
  #phase = { verb: "", total: 0, done: 0, startMs: 0 };

  constructor(io: Io) {
    this.#io = io;
    this.#display = progressDisplay(io);
    this.#shownMs = io.errIsTerminal ? Number.NEGATIVE_INFINITY : io.nowMs();
  }

  /** @param total - the keys of the phase; 0 if their number is unknown */
  start(verb: string, total = 0): void {
    this.#phase = { verb, total, done: 0, startMs: this.#io.nowMs() };
  }

  advance(keys: number): void {
    this.#phase.done += keys;
    const nowMs = this.#io.nowMs();
    if (nowMs - this.#shownMs < (this.#io.errIsTerminal ? this.#display.intervalMs : lineMs)) return;
    this.#shownMs = nowMs;
    this.#isVisible = true;
    const { verb, total, done, startMs } = this.#phase;
    const share = total === 0 ? 0 : done / total;
    const leftMs = share === 0 ? 0 : ((nowMs - startMs) * (1 - share)) / share;
    const count = total === 0 ? plural(done, "key") : `${done} of ${plural(total, "key")}`;
    const text = `${verb} ${count}${leftMs < 1_000 ? "" : `, about ${durationText(leftMs)} left`}`;
    this.#display.show({ share, text, stage: text });
  }

  /** Erases the bar, so that other text can follow. */
  hide(): void {
    if (this.#isVisible) this.#display.end();
    this.#isVisible = false;
  }
}
