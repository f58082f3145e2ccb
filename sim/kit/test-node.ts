import type { Duration } from "#client";
import { type Clock, invariant, type Random } from "#runtime";
import type { NodeProcess } from "../cluster/assembly.ts";
import type { SimNode } from "../cluster/sim-node.ts";
import { msOf } from "./duration.ts";
import { SocketlessServer } from "./http-server.ts";
import { observeFront } from "./observed-router.ts";
import type { TimeDriver } from "./time-driver.ts";
import type { TestNode } from "./types.ts";
import type { UserHistory } from "./user-history.ts";

export interface SimTestNodeOptions {
  readonly node: SimNode;
  readonly random: Random;
  readonly time: TimeDriver;
  readonly history: UserHistory;
  /** The cluster's virtual clock. */
  readonly clock: Clock;
}

/** How often a starting process is polled for readiness, in virtual ms. */
const pollMs = 5;
const startTimeoutMs = 60_000;

/** Implements `TestNode`: a simulated machine and the HTTP server of its current process. */
export class SimTestNode implements TestNode {
  readonly #options: SimTestNodeOptions;
  #server: { readonly process: NodeProcess; readonly server: SocketlessServer } | undefined;
  /** The sum of the absolute clock skews that the test has applied. */
  movedMs = 0;

  constructor(options: SimTestNodeOptions) {
    this.#options = options;
  }

  get name(): string {
    return this.#options.node.name;
  }

  get url(): string {
    return `http://${this.name}`;
  }

  get isUp(): boolean {
    return this.#options.node.alive;
  }

  kill({ loseUnsynced = false }: { readonly loseUnsynced?: boolean } = {}): Promise<void> {
    this.#options.node.kill({ keep: loseUnsynced ? "none" : "all" });
    // The server would keep the memory of the process from being collected.
    this.#server = undefined;
    return Promise.resolve();
  }

  async start(): Promise<void> {
    const { node, time } = this.#options;
    node.start();
    for (let ms = 0; node.process?.ready() !== true && ms < startTimeoutMs; ms += pollMs) {
      await time.pass(pollMs);
    }
    await this.open();
  }

  pause(duration: Duration): Promise<void> {
    const { node, clock } = this.#options;
    node.pause();
    clock.after(msOf(duration), () => node.resume());
    return Promise.resolve();
  }

  skewClock(duration: Duration): void {
    const ms = msOf(duration);
    this.movedMs += Math.abs(ms);
    this.#options.node.jumpWall(ms * 1_000);
  }

  /** @returns the HTTP server of the current process, or undefined if the node is down */
  async open(): Promise<SocketlessServer | undefined> {
    const { node, random, time, history, clock } = this.#options;
    const { process } = node;
    if (process === undefined) return undefined;
    if (this.#server?.process !== process) {
      const front = observeFront(process, {
        history,
        isUp: () => node.process === process,
        noteActivity: () => time.noteActivity(),
      });
      const server = new SocketlessServer({ name: this.name, process, front, random, clock });
      this.#server = { process, server };
    }
    const { server } = this.#server;
    await server.opened;
    return server;
  }

  /**
   * Simulates a connection to the process, which may be paused.
   * @param send - runs once the process accepts the connection, and calls `end` with the result
   * @param done - receives the result, or undefined if the process exits first
   */
  connect<T>(send: (end: (response: T) => void) => void, done: (response: T | undefined) => void): void {
    const { node, time } = this.#options;
    invariant(node.alive, "a connection requires a running process");
    node.request<T>((_, end) => {
      time.noteActivity();
      send(end);
    }, done);
  }
}
