import type { VirtualClock } from "#runtime";
import type { RealWorld } from "./real-world.ts";

/** Advances the cluster's virtual clock on behalf of a test that is unaware of it. */
export interface TimeDriver {
  /**
   * Registers a caller that waits for the cluster, which keeps time advancing. Returns a function that ends
   * the wait.
   */
  begin(): () => void;
  /** Records traffic to or from the cluster. The test gets to react to it before time advances further. */
  noteActivity(): void;
  /** Registers an open stream, such as a watch. Returns a function to call when the stream closes. */
  listen(): () => void;
  /** While the test is idle, keeps time advancing at real speed. Returns a function that ends this. */
  follow(): () => void;
  /** Resolves after `ms` of the cluster's time. */
  pass(ms: number): Promise<void>;
  /** Like `pass`, but never waits for real time. */
  advance(ms: number): Promise<void>;
  /** Called when the cluster is disposed. Time then advances only for callers that are still waiting. */
  stop(): void;
}

export interface TimeDriverOptions {
  readonly clock: VirtualClock;
  readonly realWorld: RealWorld;
  /** Called when production code throws, which is a bug. */
  readonly onError: (error: unknown) => void;
}

/** After this many event loop iterations without activity, the test is assumed to be waiting. */
const quietTurns = 4;
/** The maximum number of simulated events between two yields to the test. */
const burstEvents = 1_000;
/** Time keeps advancing for this many virtual ms after a call, so that open watches receive its changes. */
const watchGraceMs = 50;
/** A test that is idle for this long, in real ms, is assumed to be waiting on an open stream. */
const idleMs = 20;

/**
 * Stops time while the test runs, and advances it as fast as possible while the test waits for a response. A
 * run therefore depends only on the seed and the test's actions, not on the speed of the machine.
 */
export class VirtualTimeDriver implements TimeDriver {
  readonly #options: TimeDriverOptions;
  #waiting = 0;
  #listening = 0;
  /** The number of open streams and running callbacks. */
  #followers = 0;
  /** Counts the traffic between the test and the cluster. */
  #activity = 0;
  /** The value of `#activity` when the test last went idle. */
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

  listen(): () => void {
    this.#listening += 1;
    const end = this.follow();
    return once(() => {
      this.#listening -= 1;
      end();
    });
  }

  follow(): () => void {
    this.#followers += 1;
    if (!this.#isFollowing) void this.#follow();
    return once(() => {
      this.#followers -= 1;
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

  /** @param atEnd - called when the wait is over; time keeps advancing until it calls `end` */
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

  /** Waits until the test is idle. */
  async #quiet(): Promise<void> {
    const { turn } = this.#options.realWorld;
    await turn();
    while (this.#activity !== this.#settled) {
      this.#settled = this.#activity;
      for (let turns = 0; turns < quietTurns; turns++) await turn();
    }
  }

  /**
   * While the test only waits on streams or callbacks, advances time at real speed, because the awaited event
   * may depend on a timer.
   */
  async #follow(): Promise<void> {
    this.#isFollowing = true;
    while (this.#followers > 0) {
      const before = this.#activity;
      await this.#options.realWorld.sleep(idleMs, true);
      if (this.#activity === before && this.#waiting === 0 && this.#followers > 0) await this.pass(idleMs);
    }
    this.#isFollowing = false;
  }
}

/** Keeps the cluster's time equal to real time plus whatever `advance` has added. */
export class RealTimeDriver implements TimeDriver {
  readonly #options: TimeDriverOptions;
  /** The real time at the cluster's time zero. */
  #zeroMs: number;
  /** The number of waiting callers and open streams. */
  #others = 0;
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

  follow(): () => void {
    return this.begin();
  }

  listen(): () => void {
    return this.begin();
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

/** Runs a bounded number of events. Returns false if it ran out of events. */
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

/** @param end - ends the wait that was registered for this delay */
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
