import { plural } from "#runtime";
import type { Context, Io } from "../command.ts";
import { durationText } from "./plan.ts";
import { type ProgressDisplay, progressDisplay } from "./progress.ts";

/** A command that ends sooner shows no progress on a terminal. */
const quietMs = 1_000;
/** The time between two lines without a terminal. A shorter command prints none. */
const lineMs = 10_000;

/**
 * Shows on stderr how far each phase of a long command is. A timer redraws the line on a terminal, so that it
 * shows life while a single request is slow.
 */
export class KeyProgress {
  readonly #io: Io;
  readonly #display: ProgressDisplay;
  readonly #hasLines: boolean;
  #dueMs: number;
  #isVisible = false;
  #isPaused = false;
  #stopTimer: (() => void) | undefined;
  #phase = { verb: "", total: 0, unit: "key", done: 0, startMs: 0 };

  /** @param hasLines - whether to print a line now and then if stderr is not a terminal */
  constructor(io: Io, hasLines = true) {
    this.#io = io;
    this.#display = progressDisplay(io);
    this.#hasLines = hasLines;
    this.#dueMs = io.nowMs() + (io.errIsTerminal ? quietMs : lineMs);
  }

  /**
   * @param total - the items of the phase; 0 if their number is unknown
   * @param unit - the name of one item
   */
  start(verb: string, total = 0, unit = "key"): void {
    this.#phase = { verb, total, unit, done: 0, startMs: this.#io.nowMs() };
    this.#startTimer();
  }

  advance(items: number): void {
    this.#phase.done += items;
    this.#startTimer();
    this.#draw();
  }

  /** Erases the line, so that other text can follow. It returns with the next `start` or `advance`. */
  hide(): void {
    this.#stopTimer?.();
    this.#stopTimer = undefined;
    this.#erase();
  }

  /** An `Io` whose output never shares a line with the progress, which returns by itself. */
  sharedIo(): Io {
    const io = this.#io;
    return {
      ...io,
      out: (text) => {
        if (io.outIsTerminal) this.#erase();
        io.out(text);
      },
      err: (text) => {
        this.#erase();
        io.err(text);
      },
      // A reader that has stopped, such as a pager, may own the terminal.
      flushed: () => this.#whilePaused(io.flushed()),
      ask: (question) => {
        this.#erase();
        return this.#whilePaused(io.ask(question));
      },
    };
  }

  #whilePaused<T>(waiting: Promise<T>): Promise<T> {
    this.#isPaused = true;
    return waiting.finally(() => {
      this.#isPaused = false;
    });
  }

  #startTimer(): void {
    if (this.#io.errIsTerminal)
      this.#stopTimer ??= this.#io.every(this.#display.intervalMs, () => this.#draw());
  }

  #erase(): void {
    if (this.#isVisible) this.#display.end();
    this.#isVisible = false;
  }

  #draw(): void {
    const { errIsTerminal } = this.#io;
    const nowMs = this.#io.nowMs();
    if (nowMs < this.#dueMs || this.#isPaused || !(errIsTerminal || this.#hasLines)) return;
    this.#dueMs = nowMs + (errIsTerminal ? this.#display.intervalMs : lineMs);
    this.#isVisible = true;
    const { verb, total, unit, done, startMs } = this.#phase;
    const tookMs = nowMs - startMs;
    const leftMs = done === 0 ? 0 : (tookMs * (total - done)) / done;
    const count = total === 0 ? plural(done, unit) : `${done} of ${plural(total, unit)}`;
    // On a terminal, the running time shows life while the count stands still.
    const took = errIsTerminal ? ` in ${durationText(tookMs)}` : "";
    const time = leftMs < 1_000 ? took : `, about ${durationText(leftMs)} left`;
    const text = `${verb} ${count}${time}`;
    this.#display.show({ share: total === 0 ? undefined : done / total, text, stage: text });
  }
}

/**
 * Runs a part of a command with a progress line, on a terminal only.
 * @param work - must call `progress.start`, and print through the context that it receives
 */
export async function showingProgress<T>(
  context: Context,
  work: (context: Context, progress: KeyProgress) => Promise<T>,
): Promise<T> {
  const progress = new KeyProgress(context.io, false);
  try {
    return await work({ ...context, io: progress.sharedIo() }, progress);
  } finally {
    progress.hide();
  }
}
