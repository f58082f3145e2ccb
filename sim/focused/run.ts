/**
 * A focused run: a whole cluster under faults, with clients and checks for one feature.
 * @module
 */
import { type Random, seededRandom } from "#runtime";
import { calmLink } from "#transport/testing";
import type { Violation } from "../checker/violation.ts";
import { SimCluster } from "../cluster/cluster.ts";
import type { Endpoint, RouterRequest } from "../cluster/endpoint.ts";
import { productAssembly } from "../cluster/product-assembly.ts";
import type { World } from "../cluster/world.ts";
import { Driver, type Events } from "../driver.ts";
import { realWorld } from "../kit/real-world.ts";
import type { Mutant } from "../mutants/mutant.ts";
import type { Plan } from "../plan.ts";
import { LabelledTrace } from "../probes/trace.ts";
import { pickOne } from "../workload/choices.ts";
import { Requests } from "../workload/requests.ts";

export interface FocusedMutant extends Omit<Mutant, "plan"> {
  /** Patches a class for the duration of a run. @returns a function that removes the patch */
  readonly install?: () => () => void;
  /**
   * Replaces the runs of its focus, if too few of those expose the bug. The control run has it too, and
   * mutants with the same object share theirs.
   */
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
  const { violation } = run;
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
  readonly #driver: Driver;
  readonly #requests: Requests;
  #clients = 0;
  #needsTurn = false;

  constructor(plan: Plan, mutant: Mutant | undefined, hashing: boolean) {
    this.plan = plan;
    this.#driver = new Driver(hashing);
    this.world = this.#driver.addWorld({
      plan,
      fewestShards: plan.shards,
      random: seededRandom(`focused run/${plan.seed}`),
      assembly: productAssembly,
      mutant,
    });
    this.cluster = new SimCluster(this.world);
    this.clusters.push(this.cluster);
    this.#requests = new Requests(this.world.clock);
  }

  /** Adds a cluster with a network and checks of its own, under the same clock. The caller starts it. */
  addCluster(name: string, plan: Plan): SimCluster {
    const { random, trace, mutant } = this.world;
    const world = this.#driver.addWorld({
      plan,
      fewestShards: plan.shards,
      random: random.fork(name),
      trace: new LabelledTrace(trace, name),
      assembly: productAssembly,
      mutant,
    });
    const cluster = new SimCluster(world);
    this.clusters.push(cluster);
    return cluster;
  }

  get violation(): Violation | undefined {
    return this.#driver.violation;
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
    this.#driver.note(text);
  }

  /** Ends the run after the current event. */
  fail(error: unknown): void {
    this.#driver.fail(error);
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

  advance(durationMs: number): Promise<void> {
    return this.#play(this.#driver.advance(durationMs));
  }

  /** Advances time until `pending` returns undefined. After `boundMs`, fails with the text of `pending`. */
  until(what: string, boundMs: number, pending: () => string | undefined): Promise<void> {
    let missing: string | undefined;
    const holds = (): boolean => {
      missing = pending();
      return missing === undefined;
    };
    const describe = (): string => missing ?? "";
    return this.#play(this.#driver.until({ what, boundMs, everyMs: pollMs, holds, describe }));
  }

  async #play(events: Events): Promise<void> {
    for (const _ of events) {
      while (this.#needsTurn) {
        this.#needsTurn = false;
        await realWorld.turn();
      }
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
