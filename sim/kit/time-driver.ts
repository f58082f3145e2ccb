import type { VirtualClock } from "#runtime";
import type { RealWorld } from "./real-world.ts";

/** How the cluster's time goes on beside a program that knows nothing of it. */
export interface TimeDriver {
  /** Somebody waits for the cluster: time goes on. @returns says that he no longer does */
  begin(): () => void;
  /** Something leaves the cluster, or comes to it. Before time goes on, the program may do what follows from it. */
  noteActivity(): void;
  /** Somebody listens without waiting for anything in particular. @returns says that he no longer does */
  listen(): () => void;
  readonly hasOpenStreams: boolean;
  /** Comes back when so much of the cluster's time has passed. */
  pass(ms: number): Promise<void>;
  /** As `pass`, without waiting for the program's clock. */
  advance(ms: number): Promise<void>;
  /** The cluster is gone: time goes on only for those who still wait. */
  stop(): void;
}

export interface TimeDriverOptions {
  readonly clock: VirtualClock;
  readonly realWorld: RealWorld;
  /** Product code threw: that is a bug. */
  readonly onError: (error: unknown) => void;
}

/** Rounds of the event loop without anything new, and the program is taken to wait. */
const quietTurns = 4;
/** Events between two looks at the program. */
const burstEvents = 1_000;
/** So long after a call those who listen hear what came of it, ms of the cluster's time. */
const watchGraceMs = 50;
/** A program that has done nothing for so long waits for what it listens to, ms. */
const idleMs = 20;

/**
 * Time stands while the program works, and flies while it waits for an answer. So what happens is decided by the seed and by
 * what the program does, however fast the machine is.
 */
export class VirtualTimeDriver implements TimeDriver {
  readonly #options: TimeDriverOptions;
  #waiting = 0;
  #listening = 0;
  /** Grows with all that goes on between the program and the cluster. */
  #activity = 0;
  /** As it was when the program last had nothing more to do. */
  #settled = 0;
  #isRunning = false;
  #isFollowing = false;

  constructor(options: TimeDriverOptions) {
    this.#options = options;
  }

  begin(): () => void {
    const { clock } = this.#options;
    return this.#wait((end) => {
      if (this.#listening > 0) clock.after(watchGraceMs, end);
      else end();
    });
  }

  noteActivity(): void {
    this.#activity += 1;
  }

  get hasOpenStreams(): boolean {
    return this.#listening > 0;
  }

  listen(): () => void {
    this.#listening += 1;
    if (!this.#isFollowing) void this.#follow();
    return once(() => {
      this.#listening -= 1;
    });
  }

  pass(ms: number): Promise<void> {
    return passed(
      this.#options.clock,
      ms,
      this.#wait((ended) => ended()),
    );
  }

  advance(ms: number): Promise<void> {
    return this.pass(ms);
  }

  stop(): void {}

  /** @param atEnd - does what it is given when time need not go on any more */
  #wait(atEnd: (end: () => void) => void): () => void {
    this.#waiting += 1;
    this.noteActivity();
    if (!this.#isRunning) void this.#run();
    return once(() => {
      this.noteActivity();
      atEnd(() => {
        this.#waiting -= 1;
      });
    });
  }

  async #run(): Promise<void> {
    this.#isRunning = true;
    while (this.#waiting > 0) {
      await this.#quiet();
      const isOver = (): boolean => this.#waiting === 0 || this.#activity !== this.#settled;
      if (!burst(this.#options, isOver)) await this.#options.realWorld.sleep(1, true);
    }
    this.#isRunning = false;
  }

  /** Waits until the program does nothing more by itself. */
  async #quiet(): Promise<void> {
    const { turn } = this.#options.realWorld;
    await turn();
    while (this.#activity !== this.#settled) {
      this.#settled = this.#activity;
      for (let turns = 0; turns < quietTurns; turns++) await turn();
    }
  }

  /** While the program only listens, time goes on as it does outside: what it waits for may need some. */
  async #follow(): Promise<void> {
    this.#isFollowing = true;
    while (this.#listening > 0) {
      const before = this.#activity;
      await this.#options.realWorld.sleep(idleMs, true);
      if (this.#activity === before && this.#waiting === 0) await this.pass(idleMs);
    }
    this.#isFollowing = false;
  }
}

/** The cluster's time is the program's, and whatever it was put ahead by. */
export class RealTimeDriver implements TimeDriver {
  readonly #options: TimeDriverOptions;
  /** What the program's clock read at the cluster's zero. */
  #zeroMs: number;
  /** Of those who wait or listen. */
  #others = 0;
  #listening = 0;
  #isRunning = false;
  #isStopped = false;

  constructor(options: TimeDriverOptions) {
    this.#options = options;
    this.#zeroMs = options.realWorld.nowMs() - options.clock.nowMs();
    void this.#run();
  }

  begin(): () => void {
    this.#others += 1;
    if (!this.#isRunning) void this.#run();
    return once(() => {
      this.#others -= 1;
    });
  }

  noteActivity(): void {}

  listen(): () => void {
    const end = this.begin();
    this.#listening += 1;
    return once(() => {
      this.#listening -= 1;
      end();
    });
  }

  get hasOpenStreams(): boolean {
    return this.#listening > 0;
  }

  pass(ms: number): Promise<void> {
    return passed(this.#options.clock, ms, this.begin());
  }

  advance(ms: number): Promise<void> {
    this.#zeroMs -= ms;
    return this.pass(ms);
  }

  stop(): void {
    this.#isStopped = true;
  }

  async #run(): Promise<void> {
    const { clock, realWorld } = this.#options;
    this.#isRunning = true;
    while (!this.#isStopped || this.#others > 0) {
      const untilMs = realWorld.nowMs() - this.#zeroMs;
      if (burst(this.#options, () => false, untilMs)) {
        await realWorld.turn();
        continue;
      }
      clock.advance(untilMs - clock.nowMs());
      await realWorld.sleep(1, this.#others > 0);
    }
    this.#isRunning = false;
  }
}

/** Has some events happen. @returns false where none was left */
function burst(
  { clock, onError }: TimeDriverOptions,
  isOver: () => boolean,
  untilMs = Number.POSITIVE_INFINITY,
): boolean {
  for (let events = 0; events < burstEvents && !isOver(); events++) {
    try {
      if (!clock.step(untilMs)) return false;
    } catch (error) {
      onError(error);
    }
  }
  return true;
}

/** @param end - of the wait for it */
function passed(clock: VirtualClock, ms: number, end: () => void): Promise<void> {
  return new Promise((resolve) => {
    clock.after(ms, () => {
      end();
      resolve();
    });
  });
}

function once(run: () => void): () => void {
  let isDone = false;
  return () => {
    if (isDone) return;
    isDone = true;
    run();
  };
}
