import type { Timers } from "#backup";
import type { Random } from "#runtime";
import { NodeClock } from "../../cluster/node-clock.ts";
import type { FocusedRun } from "../run.ts";

/**
 * A process of the `kvorum` command. It runs only in callbacks of its clock, so it can be paused and killed.
 * Its requests in flight are still served then.
 */
export class ClientProcess {
  readonly name: string;
  readonly random: Random;
  /** The clock that the process sees. */
  readonly timers: Timers;
  /** Each closes a connection. */
  readonly connections: Set<() => void> = new Set();
  readonly #run: FocusedRun;
  readonly #clock: NodeClock;
  readonly #stopListeners: (() => void)[] = [];

  /**
   * @param speed - its timers run this many times as fast as the wall clock, so that a short run reaches them
   */
  constructor(run: FocusedRun, name: string, speed = 1) {
    const random = run.world.random.fork(name);
    const offsetMicros = 1_000 * run.plan.wallOffsetMsMax;
    const wallOffsetMicros = random.below(2 * offsetMicros + 1) - offsetMicros;
    const options = { driftPpm: 0, wallOffsetMicros, pollMicrosMax: 0, busy: false };
    const clock = new NodeClock(run.world.clock, random, options);
    this.name = name;
    this.random = random;
    this.#run = run;
    this.#clock = clock;
    this.timers = {
      nowMs: () => clock.nowMs() * speed,
      wallMicros: () => clock.wallMicros(),
      after: (delayMs, callback) =>
        clock.after(delayMs / speed, () => {
          run.requestTurn();
          callback();
        }),
    };
  }

  readonly log = (text: string): void => this.#run.note(`${this.name}: ${text}`);

  readonly onStop = (listener: () => void): void => void this.#stopListeners.push(listener);

  /** Resolves after `ms` of the world's time, once the process runs. After a kill it never does. */
  wait(ms: number): Promise<void> {
    return this.#run.wait((done) => this.#clock.after(ms, done));
  }

  /** Sends SIGTERM. */
  stop(): void {
    this.timers.after(0, () => {
      for (const listener of this.#stopListeners) listener();
    });
  }

  pause(ms: number): void {
    this.#clock.pause();
    this.#run.world.clock.after(ms, () => this.#clock.resume());
  }

  kill(): void {
    this.#clock.kill();
    for (const close of [...this.connections]) close();
  }
}
