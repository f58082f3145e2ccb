/** What the parts of a history run or a soak share. @module */
import { setTimeout as delay } from "node:timers/promises";
import type { Random } from "#runtime";

/** How long faults go on after the run's duration, while a required kind has not happened. */
const overtimeMs = 120_000;

/** Counts faults and checks, collects violations, and decides when the faults end. */
export class Run {
  readonly violations: string[] = [];
  readonly durationMs: number;
  readonly #counts = new Map<string, number>();
  readonly #required: readonly string[];
  #startMs = performance.now();
  #isOver = false;

  /** @param required - what must be counted at least once */
  constructor(durationMs: number, required: readonly string[]) {
    this.durationMs = durationMs;
    this.#required = required;
    for (const name of required) this.#counts.set(name, 0);
  }

  /** The duration counts from here. */
  begin(): void {
    this.#startMs = performance.now();
  }

  get elapsedMs(): number {
    return performance.now() - this.#startMs;
  }

  get counts(): ReadonlyMap<string, number> {
    return this.#counts;
  }

  get missing(): readonly string[] {
    return this.#required.filter((name) => this.#counts.get(name) === 0);
  }

  /** Once it is false, it stays so. */
  get goesOn(): boolean {
    const limitMs = this.durationMs + (this.missing.length > 0 ? overtimeMs : 0);
    this.#isOver ||= this.violations.length > 0 || this.elapsedMs >= limitMs;
    return !this.#isOver;
  }

  count(name: string, by = 1): void {
    this.#counts.set(name, (this.#counts.get(name) ?? 0) + by);
  }

  /** Counts a check that has passed, or records its `problem`. */
  check(name: string, subject: string, problem: string | undefined): void {
    if (problem === undefined) this.count(name);
    else this.violations.push(`${subject}: ${problem}`);
  }

  /** Runs a task. Its failure is a violation, and so ends the other tasks. */
  async guard(task: () => Promise<unknown>): Promise<void> {
    try {
      await task();
    } catch (error) {
      this.violations.push(error instanceof Error ? error.message : String(error));
    }
  }

  /** Runs `step` after each pause, of a half to one and a half times `meanMs`, while the run goes on. */
  repeat(random: Random, meanMs: number, step: () => Promise<unknown>): Promise<void> {
    return this.guard(async () => {
      for (;;) {
        await this.waitUntil(this.elapsedMs + meanMs / 2 + random.below(Math.ceil(meanMs)));
        if (!this.goesOn) return;
        await step();
      }
    });
  }

  /** Returns early if the run ends. */
  async waitUntil(elapsedMs: number): Promise<void> {
    for (let leftMs = elapsedMs - this.elapsedMs; this.goesOn && leftMs > 0;) {
      await delay(Math.min(250, leftMs));
      leftMs = elapsedMs - this.elapsedMs;
    }
  }
}
