import type { Cancel, Clock } from "#runtime";

/** The clock of one process, with its own monotonic origin. A pause holds its callbacks, as SIGSTOP does. */
export class ProcessClock implements Clock {
  readonly #world: Clock;
  readonly #originMs: number;
  /** Defined during a pause. */
  #held: (() => void)[] | undefined;

  constructor(world: Clock, originMs: number) {
    this.#world = world;
    this.#originMs = originMs;
  }

  nowMs(): number {
    return this.#world.nowMs() + this.#originMs;
  }

  wallMicros(): number {
    return this.#world.wallMicros() + 1000 * this.#originMs;
  }

  idleMs(): number {
    return this.#world.idleMs();
  }

  after(delayMs: number, run: () => void): Cancel {
    let isCancelled = false;
    const cancel = this.#world.after(delayMs, () => this.#runOrHold(() => isCancelled || run()));
    return () => {
      isCancelled = true;
      cancel();
    };
  }

  soon(run: () => void): void {
    this.#world.soon(() => this.#runOrHold(run));
  }

  pause(): void {
    this.#held ??= [];
  }

  resume(): void {
    const held = this.#held ?? [];
    this.#held = undefined;
    for (const run of held) run();
  }

  #runOrHold(run: () => void): void {
    if (this.#held === undefined) run();
    else this.#held.push(run);
  }
}
