/**
 * The driver of a focused run: a whole cluster under faults, with clients and checks for one feature.
 * @module
 */
import { type Random, seededRandom, VirtualClock } from "#runtime";
import { calmLink, SimNetwork } from "#transport/testing";
import { unexpectedException, Violation } from "../checker/violation.ts";
import { SimCluster } from "../cluster/cluster.ts";
import type { Endpoint, RouterRequest } from "../cluster/endpoint.ts";
import { productAssembly } from "../cluster/product-assembly.ts";
import { SimLogger } from "../cluster/sim-logger.ts";
import type { World } from "../cluster/world.ts";
import { realWorld } from "../kit/real-world.ts";
import type { Mutant } from "../mutants/mutant.ts";
import type { Plan } from "../plan.ts";
import { Monitor } from "../probes/monitor.ts";
import { LabelledTrace, Trace } from "../probes/trace.ts";
import { pickOne } from "../workload/choices.ts";
import { Requests } from "../workload/requests.ts";

export interface FocusedMutant extends Omit<Mutant, "plan"> {
  /** Patches a class for the duration of a run. @returns a function that removes the patch */
  readonly install?: () => () => void;
  /** Replaces the runs of its focus, if too few of those expose the bug. The control run has it too. */
  readonly runs?: Pick<Focus, "plan" | "phases">;
}

/** A feature that the ordinary clients and checks cannot cover. */
export interface Focus {
  readonly name: string;
  readonly plan: (seed: number) => Plan;
  /** @throws Violation */
  readonly phases: (run: FocusedRun) => Promise<void>;
  readonly mutants: readonly FocusedMutant[];
}

export interface FocusedResult {
  readonly violation: Violation | undefined;
  /** The violation, the events that preceded it and the command that replays it. Empty after a success. */
  readonly report: string;
  readonly operations: number;
  /** Counts by kind. */
  readonly faults: Readonly<Record<string, number>>;
  /** How often each case was exercised. */
  readonly exercised: Readonly<Record<string, number>>;
  readonly trace: string | undefined;
}

/** Far above the event count of the busiest run. More indicates a livelock. */
const eventsMax = 2_000_000;
const pollMs = 20;
const timelineLines = 60;

/** Simulates the run that `seed` determines. A bug in production code is returned, never thrown. */
export async function runFocused(
  focus: Focus,
  seed: number,
  { mutant, hashing = false }: { readonly mutant?: FocusedMutant; readonly hashing?: boolean } = {},
): Promise<FocusedResult> {
  const run = new FocusedRun(focus.plan(seed), mutant, hashing);
  const { world, cluster } = run;
  const uninstall = mutant?.install?.();
  try {
    await focus.phases(run);
    for (const one of run.clusters) {
      one.compareStates();
      one.checkTiling();
    }
  } catch (error) {
    run.fail(error);
  } finally {
    uninstall?.();
  }
  const { violation } = world.monitor;
  const report = violation && [
    `seed ${seed} FAILED at ${run.nowMs.toFixed(1)} ms: ${violation.message}`,
    "timeline (virtual ms):",
    ...world.trace.timeline().slice(-timelineLines),
    `replay: npm run sim -- --focus ${focus.name} --seeds 1 --from ${seed}`,
  ];
  return {
    violation,
    report: report?.join("\n  ") ?? "",
    operations: run.operations,
    faults: cluster.faults.counts,
    exercised: run.exercised,
    trace: world.trace.digest(),
  };
}

/**
 * Clients are async functions, because the Consul API is built on promises. Virtual time stands still for one
 * turn of the event loop after each `wait` has ended, so the seed still determines the run. The phases move
 * time with `advance`, `until` and `complete`. Clients only `wait`.
 */
export class FocusedRun {
  readonly plan: Plan;
  /** A process reads the assembly, the monitor and the mutant when it starts, so a phase may replace them. */
  readonly world: { -readonly [K in keyof World]: World[K] };
  readonly cluster: SimCluster;
  /** `cluster`, and those that a phase has added. */
  readonly clusters: SimCluster[] = [];
  readonly exercised: Record<string, number> = {};
  operations = 0;
  /** False once the clients must start no further action. */
  isLoading = true;
  readonly #requests: Requests;
  #clients = 0;
  #needsTurn = false;
  #events = 0;

  constructor(plan: Plan, mutant: Mutant | undefined, hashing: boolean) {
    const clock = new VirtualClock();
    const random = seededRandom(`focused run/${plan.seed}`);
    this.plan = plan;
    this.world = this.#newWorld({ plan, clock, random, trace: new Trace(hashing), mutant });
    this.cluster = new SimCluster(this.world);
    this.clusters.push(this.cluster);
    this.#requests = new Requests(clock);
  }

  /** Adds a cluster with a network and checks of its own, under the same clock. The caller starts it. */
  addCluster(name: string, plan: Plan): SimCluster {
    const { clock, random, trace, mutant } = this.world;
    const own = { plan, clock, random: random.fork(name), trace: new LabelledTrace(trace, name), mutant };
    const cluster = new SimCluster(this.#newWorld(own));
    this.clusters.push(cluster);
    return cluster;
  }

  #newWorld(parts: Pick<World, "plan" | "clock" | "random" | "trace" | "mutant">): World {
    const { plan, clock, random, trace } = parts;
    const onBug = (violation: Violation): void => this.fail(violation);
    const network = new SimNetwork({
      clock,
      random: random.fork("network"),
      maxPayloadBytes: plan.maxPayloadBytes,
      logger: new SimLogger({ name: "the network", trace, nowMs: () => clock.nowMs(), onBug }),
    });
    const monitor = new Monitor((group, term, _, disk) =>
      trace.note(clock.nowMs(), `group ${group} term ${term}: ${disk} became leader`),
    );
    return { ...parts, fewestShards: plan.shards, network, monitor, assembly: productAssembly };
  }

  get nowMs(): number {
    return this.world.clock.nowMs();
  }

  /** The most by which any two readings of wall clocks can disagree about the time between them. */
  get clockErrorMs(): number {
    const { faults, wallOffsetMsMax } = this.plan;
    const jumpsMs = faults.map((fault) => (fault.kind === "clockJump" ? Math.abs(fault.micros) / 1000 : 0));
    const driftAndRoundingMs = 10;
    return jumpsMs.reduce((sum, ms) => sum + ms, 2 * wallOffsetMsMax + driftAndRoundingMs);
  }

  count(what: string, times = 1): void {
    if (times > 0) this.exercised[what] = (this.exercised[what] ?? 0) + times;
  }

  note(text: string): void {
    this.world.trace.note(this.nowMs, text);
  }

  /** Ends the run after the current event. */
  fail(error: unknown): void {
    this.world.monitor.report(error instanceof Violation ? error : unexpectedException(error));
  }

  // ---- phases

  async form(): Promise<void> {
    this.cluster.start();
    await this.untilReady("the cluster forms");
  }

  untilReady(what: string): Promise<void> {
    const { cluster } = this;
    return this.until(what, 90_000, () => (cluster.isReady ? undefined : cluster.describeReadiness()));
  }

  /** Runs the plan's faults for their duration. Those that are still active then continue. */
  injectFaults(): Promise<void> {
    this.cluster.setNetwork({ ...calmLink, ...this.plan.network });
    this.cluster.faults.schedule(this.plan.faults);
    return this.advance(this.plan.faultMs);
  }

  /** Ends the faults and the load, and waits for the cluster and the clients. */
  async heal(): Promise<void> {
    this.note("faults end");
    this.isLoading = false;
    this.cluster.heal();
    await this.untilReady("the cluster heals");
    await this.untilClientsFinish();
  }

  untilClientsFinish(): Promise<void> {
    return this.until("clients finish", 30_000, () =>
      this.#clients === 0 ? undefined : `${this.#clients} are running`,
    );
  }

  async advance(durationMs: number): Promise<void> {
    const { clock } = this.world;
    const endMs = this.nowMs + durationMs;
    do {
      while (this.#needsTurn) {
        this.#needsTurn = false;
        await realWorld.turn();
      }
      for (const { world } of this.clusters)
        if (world.monitor.violation !== undefined) throw world.monitor.violation;
      if (++this.#events > eventsMax) throw new Violation("the run terminates", `${eventsMax} events`);
    } while (clock.step(endMs));
    clock.advance(endMs - this.nowMs);
  }

  /** Advances time until `pending` returns undefined. After `boundMs`, fails with the text of `pending`. */
  async until(what: string, boundMs: number, pending: () => string | undefined): Promise<void> {
    const endMs = this.nowMs + boundMs;
    for (let why = pending(); why !== undefined; why = pending()) {
      if (this.nowMs >= endMs) throw new Violation("liveness", `${what}: not within ${boundMs} ms. ${why}`);
      await this.advance(pollMs);
    }
  }

  /** Repeats a client's `attempt` until it returns a result, and advances time meanwhile. */
  async complete<T>(what: string, boundMs: number, attempt: () => Promise<T | undefined>): Promise<T> {
    const results: T[] = [];
    this.#spawn(async () => {
      let result = await attempt();
      for (; result === undefined; result = await attempt()) await this.sleep(100);
      results.push(result);
    });
    await this.until(what, boundMs, () => (results.length > 0 ? undefined : "every attempt has failed"));
    return results[0] as T;
  }

  /** Starts clients that repeat `act`, with a random pause, until the load ends. */
  startClients(
    name: string,
    count: number,
    pauseMsMax: number,
    act: (random: Random) => Promise<void>,
  ): void {
    for (let i = 1; i <= count; i++) {
      const random = this.world.random.fork(`${name} ${i}`);
      this.#spawn(async () => {
        while (this.isLoading) {
          await act(random);
          await this.sleep(1 + random.below(pauseMsMax));
        }
      });
    }
  }

  #spawn(client: () => Promise<void>): void {
    this.#clients += 1;
    this.#needsTurn = true;
    client().then(
      () => {
        this.#clients -= 1;
      },
      (error: unknown) => this.fail(error),
    );
  }

  // ---- clients

  /** Lets pending promises and streams run before the next event. */
  requestTurn(): void {
    this.#needsTurn = true;
  }

  /** Waits for a callback under the virtual clock. */
  wait<T>(start: (done: (result: T) => void) => void): Promise<T> {
    return new Promise((resolve) =>
      start((result) => {
        this.#needsTurn = true;
        resolve(result);
      }),
    );
  }

  sleep(ms: number): Promise<void> {
    return this.wait((done) => this.world.clock.after(ms, done));
  }

  /** Prefers an endpoint that is running. */
  pick<E extends Endpoint>(random: Random, endpoints: readonly E[]): E {
    const alive = endpoints.filter((endpoint) => endpoint.alive);
    return pickOne(random, alive.length > 0 ? alive : endpoints);
  }

  /** @returns undefined if the process was killed or paused */
  send<T>(
    endpoint: Endpoint,
    what: string,
    timeoutMs: number,
    request: RouterRequest<T>,
  ): Promise<T | undefined> {
    this.operations += 1;
    this.world.trace.mark(this.nowMs, what);
    return this.wait((done) => this.#requests.send(endpoint, timeoutMs, request, () => what, done));
  }
}
