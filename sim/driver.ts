/** What all runs share: the virtual clock, the trace, the first violation and the event loop. @module */
import { type Random, VirtualClock } from "#runtime";
import { SimNetwork } from "#transport/testing";
import { unexpectedException, Violation } from "./checker/violation.ts";
import { SimLogger } from "./cluster/sim-logger.ts";
import type { World } from "./cluster/world.ts";
import { Monitor } from "./probes/monitor.ts";
import { Trace } from "./probes/trace.ts";

/** More events than this at a single virtual time indicate a livelock. */
const eventsPerMomentMax = 200_000;
/** Far more than the busiest run has. More indicates a livelock that advances time in tiny steps. */
const eventsMax = 3_000_000;

/**
 * A stretch of virtual time, which yields before each event. `finish` runs it at once. A run whose clients
 * are async functions iterates over it instead, and lets their promises settle between the events.
 * It throws the run's first `Violation`.
 */
export type Events = Generator<void, void, void>;

export function finish(events: Events): void {
  while (events.next().done !== true);
}

export interface Wait {
  /** Names the wait in a liveness violation. */
  readonly what: string;
  readonly boundMs: number;
  /** The virtual time between two evaluations of `holds`. */
  readonly everyMs: number;
  readonly holds: () => boolean;
  /** Says what is missing, once `boundMs` has passed. */
  readonly describe: () => string;
}

type WorldOptions = Pick<World, "plan" | "fewestShards" | "random" | "assembly" | "mutant"> &
  Partial<Pick<World, "trace">>;

export class Driver {
  readonly clock: VirtualClock;
  readonly trace: Trace;
  readonly #worlds: World[] = [];
  #violation: Violation | undefined;
  #events = 0;
  #momentMs = -1;
  #momentEvents = 0;

  /** @param hashing - computes the trace hash, which slows the run down */
  constructor(hashing: boolean, clock: VirtualClock = new VirtualClock()) {
    this.clock = clock;
    this.trace = new Trace(hashing);
  }

  get events(): number {
    return this.#events;
  }

  /** The first one that a check has detected, or that `fail` has reported. It is the root cause. */
  get violation(): Violation | undefined {
    for (const { monitor } of this.#worlds) this.#violation ??= monitor.violation;
    return this.#violation;
  }

  /** Ends the run after the current event. */
  fail(error: unknown): void {
    this.#violation = this.violation ?? (error instanceof Violation ? error : unexpectedException(error));
  }

  throwIfViolated(): void {
    const { violation } = this;
    if (violation !== undefined) throw violation;
  }

  note(text: string): void {
    this.trace.note(this.clock.nowMs(), text);
  }

  /** Creates the environment of one cluster, with a network and checks of its own. */
  addWorld({ trace = this.trace, ...options }: WorldOptions): World {
    const { clock } = this;
    const monitor = new Monitor((group, term, replica, disk) =>
      trace.note(clock.nowMs(), `group ${group} term ${term}: replica ${replica} on ${disk} became leader`),
    );
    const onBug = (violation: Violation): void => world.monitor.report(violation);
    const network = this.newNetwork(options.random, options.plan.maxPayloadBytes, onBug);
    const world: World = { ...options, clock, trace, monitor, network };
    this.#worlds.push(world);
    return world;
  }

  /** @param onBug - receives what a receiver throws, which the network catches */
  newNetwork(random: Random, maxPayloadBytes: number, onBug: (violation: Violation) => void): SimNetwork {
    const { clock, trace } = this;
    const logger = new SimLogger({ name: "the network", trace, nowMs: () => clock.nowMs(), onBug });
    return new SimNetwork({ clock, random: random.fork("network"), maxPayloadBytes, logger });
  }

  *advance(durationMs: number): Events {
    const { clock } = this;
    const endMs = clock.nowMs() + durationMs;
    for (;;) {
      yield;
      this.throwIfViolated();
      if (!clock.step(endMs)) break;
      this.#countEvent();
    }
    clock.advance(endMs - clock.nowMs());
  }

  /** Like `advance`, for a time of any length: each second has the limit of a whole run. */
  *idle(durationMs: number): Events {
    const events = this.#events;
    for (let leftMs = durationMs; leftMs > 0; leftMs -= 1_000) {
      yield* this.advance(Math.min(leftMs, 1_000));
      this.#events = events;
    }
  }

  *until({ what, boundMs, everyMs, holds, describe }: Wait): Events {
    const endMs = this.clock.nowMs() + boundMs;
    while (!holds()) {
      if (this.clock.nowMs() >= endMs)
        throw new Violation("liveness", `${what}: not within ${boundMs} ms. ${describe()}`);
      yield* this.advance(everyMs);
    }
  }

  #countEvent(): void {
    const nowMs = this.clock.nowMs();
    if (nowMs !== this.#momentMs) {
      this.#momentMs = nowMs;
      this.#momentEvents = 0;
    }
    this.#events += 1;
    this.#momentEvents += 1;
    if (this.#momentEvents > eventsPerMomentMax)
      throw new Violation("time advances", `${eventsPerMomentMax} events at ${nowMs} ms`);
    if (this.#events > eventsMax)
      throw new Violation("the run terminates", `${eventsMax} events by ${Math.round(nowMs)} ms`);
  }
}
