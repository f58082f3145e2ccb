import type { Kvorum } from "#client";

const counters = 20;

/** Keeps increments of one client in flight. Every call must succeed, and count exactly once (R22, R59). */
export class Increments {
  calls = 0;
  /** The duration of the slowest call, with its retries. */
  slowestMs = 0;
  readonly #kv: Kvorum;
  readonly #expected: number[] = Array.from({ length: counters }, () => 0);
  readonly #violations: string[] = [];
  readonly #workers: readonly Promise<void>[];
  #isOver = false;

  constructor(kv: Kvorum, inFlight: number) {
    this.#kv = kv;
    this.#workers = Array.from({ length: inFlight }, (_, i) => this.#count(i % counters));
  }

  async stop(): Promise<void> {
    this.#isOver = true;
    await Promise.all(this.#workers);
  }

  /** Compares the stored counters with the calls. Call it after `stop`. */
  async violations(): Promise<readonly string[]> {
    const entries = await this.#kv.getMany(this.#expected.map((_, at) => `counter/${at}`));
    const wrong = this.#expected.flatMap((calls, at) => {
      const stored = Number(entries[at]?.value ?? 0);
      return stored === calls ? [] : `counter/${at} is ${stored} after ${calls} increments`;
    });
    return [...this.#violations, ...wrong];
  }

  async #count(at: number): Promise<void> {
    try {
      while (!this.#isOver) {
        const startMs = performance.now();
        await this.#kv.increment(`counter/${at}`);
        this.slowestMs = Math.max(this.slowestMs, performance.now() - startMs);
        this.#expected[at] = (this.#expected[at] ?? 0) + 1;
        this.calls += 1;
      }
    } catch (error) {
      this.#violations.push(`an increment failed: ${error}`);
    }
  }
}
