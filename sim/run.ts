import { seededRandom, VirtualClock } from "#runtime";
import { calmLink } from "#transport/testing";
import { type Call, type CallResponse, History, isCertain, type Operation } from "./checker/history.ts";
import { checkExpiry } from "./checker/invariants/expiry.ts";
import { checkHistory, checkRevisionOrder } from "./checker/invariants/linearizable-history.ts";
import { checkService } from "./checker/invariants/service.ts";
import type { Clocks } from "./checker/register.ts";
import { valueOfBytes } from "./checker/values.ts";
import type { Violation } from "./checker/violation.ts";
import type { Assembly } from "./cluster/assembly.ts";
import { SimCluster } from "./cluster/cluster.ts";
import type { Endpoint } from "./cluster/endpoint.ts";
import type { World } from "./cluster/world.ts";
import { Driver, finish } from "./driver.ts";
import type { Mutant } from "./mutants/mutant.ts";
import { clockErrorMsOf, mayMerge, type Plan, planRun } from "./plan.ts";
import { ScrubPhases } from "./scrub-phases.ts";
import { StorePhases } from "./store-phases.ts";
import { TierPhases } from "./tier-phases.ts";
import { allOf, keysOf } from "./workload/keys.ts";
import { knownChanges, narrowWatch, Watcher } from "./workload/watcher.ts";
import { Workload } from "./workload/workload.ts";

/** The interval between the checks of all replicas during a long idle period. */
const idleSampleMs = 15_000;

export interface RunOptions {
  readonly assembly: Assembly;
  readonly mutant?: Mutant;
  /** Computes the trace hash, which slows the run down. */
  readonly hashing?: boolean;
  /** Modifies the seed's plan. */
  readonly adjust?: (plan: Plan) => Plan;
}

export interface RunResult {
  readonly plan: Plan;
  readonly violation: Violation | undefined;
  readonly operations: number;
  /** The operations whose outcome is known. */
  readonly certain: number;
  /** Counts by kind. */
  readonly faults: Readonly<Record<string, number>>;
  /** How often the store workload exercised each feature. */
  readonly exercised: Readonly<Record<string, number>>;
  readonly elections: number;
  readonly statesCompared: number;
  readonly virtualMs: number;
  readonly events: number;
  readonly timeline: readonly string[];
  readonly trace: string | undefined;
}

interface FinalCall {
  readonly endpoint: Endpoint;
  readonly key: string;
  readonly kind: "get" | "write";
}

/**
 * Simulates the run that `seed` determines. A bug in production code is returned as `violation`, never
 * thrown.
 */
export function runSeed(seed: number, options: RunOptions): RunResult {
  const planned = planRun(seed);
  return new Run(options.adjust?.(planned) ?? planned, options).execute();
}

class Run {
  readonly #plan: Plan;
  readonly #driver: Driver;
  readonly #clock: VirtualClock;
  readonly #world: World;
  readonly #cluster: SimCluster;
  readonly #history = new History();
  readonly #workload: Workload;
  readonly #watchers: readonly Watcher[];
  readonly #store: StorePhases | undefined;
  readonly #scrubs: ScrubPhases | undefined;
  readonly #tiers: TierPhases | undefined;

  constructor(plan: Plan, options: RunOptions) {
    this.#plan = plan;
    this.#driver = new Driver(options.hashing ?? false);
    this.#clock = this.#driver.clock;
    const random = seededRandom(`run/${plan.seed}`);
    this.#world = this.#driver.addWorld({
      plan,
      fewestShards: plan.early && mayMerge(plan) ? 1 : plan.shards,
      random,
      assembly: options.assembly,
      mutant: options.mutant,
    });
    this.#cluster = new SimCluster(this.#world);
    // Calls that must succeed also go to a node that has exited by itself, but not to one that the plan
    // kills.
    const killsNodes = plan.faults.some(({ kind }) => kind === "crash");
    this.#workload = new Workload({
      plan,
      clock: this.#clock,
      random: random.fork("workload"),
      history: this.#history,
      endpoints: () => this.#cluster.endpoints.filter(({ alive }) => alive || !killsNodes),
      onResponse: (operation) => this.#traceResponse(operation),
    });
    this.#watchers = Array.from({ length: plan.watchers + plan.narrowWatchers }, (_, i) => {
      const name = `w${i + 1}`;
      const endpoints = (): readonly Endpoint[] => this.#cluster.endpoints;
      const keys = allOf(keysOf(plan));
      return new Watcher({
        ...(i < plan.watchers ? {} : narrowWatch(keys, random.fork(`${name} keys`))),
        name,
        keyspace: "default",
        partition: plan.partition,
        textOf: valueOfBytes,
        clock: this.#clock,
        history: this.#history,
        endpoints,
        random: random.fork(name),
      });
    });
    this.#scrubs = plan.isScrubbed === true ? new ScrubPhases(this.#cluster) : undefined;
    this.#tiers = plan.tiers && new TierPhases(plan.tiers, this.#cluster);
    this.#store =
      plan.store &&
      new StorePhases(plan, plan.store, this.#cluster, this.#history, (...wait) => this.#await(...wait));
  }

  execute(): RunResult {
    const driver = this.#driver;
    const { monitor, network } = this.#world;
    try {
      this.#phases();
    } catch (error) {
      driver.fail(error);
    }
    const { stats } = network;
    const { faults } = this.#cluster;
    for (const [kind, count] of Object.entries(this.#cluster.admin.counts)) faults.count(kind, count);
    faults.count("messagesLost", stats.lost);
    faults.count("messagesDuplicated", stats.duplicated);
    faults.count("messagesReordered", stats.reordered);
    return {
      plan: this.#plan,
      violation: driver.violation,
      operations: this.#history.operations.length + (this.#store?.workload.operations ?? 0),
      certain: this.#history.operations.filter(
        ({ response }) => response !== undefined && isCertain(response),
      ).length,
      faults: faults.counts,
      exercised: {
        ...this.#store?.workload.counts,
        ...monitor.commits.counts,
        ...monitor.recorder?.ledger.counts,
        ...this.#tiers?.counts,
      },
      elections: monitor.leaders.elections,
      statesCompared: monitor.agreement.statesCompared,
      virtualMs: this.#clock.nowMs(),
      events: driver.events,
      timeline: driver.trace.timeline(),
      trace: driver.trace.digest(),
    };
  }

  #phases(): void {
    const { electionMaxMs } = this.#plan.timing;
    const cluster = this.#cluster;
    cluster.start();
    this.#startSampling();
    if (!this.#plan.early) {
      this.#until("the cluster forms", 20_000 + 20 * electionMaxMs, () => cluster.isReady);
      this.#driver.note("the cluster is ready; load and faults begin");
      this.#configure();
      this.#store?.prepare();
      if (this.#plan.idle !== undefined) finish(this.#driver.idle(this.#plan.idle.ms));
    }
    cluster.setNetwork({ ...calmLink, ...this.#plan.network });
    const { idle, early } = this.#plan;
    if (idle === undefined || early) this.#startLoad();
    else this.#clock.after(idle.loadAfterMs, () => this.#startLoad());
    this.#tiers?.start();
    cluster.faults.schedule(this.#plan.faults);
    const faultsMs = this.#clock.nowMs();
    this.#advance(this.#plan.faultMs);
    const healedMs = this.#clock.nowMs();
    this.#driver.note("faults end");
    cluster.heal();
    // The healing limit below lets a replica that was replaced while offline query placement about itself
    // (R34: a minute).
    this.#advance(500);
    this.#workload.stop();
    this.#store?.stop();
    this.#until("the cluster heals", 90_000 + 20 * electionMaxMs, () => {
      // No replica can be placed while most nodes are draining.
      cluster.admin.activate();
      return cluster.isReady;
    });
    const { running } = cluster.copies;
    const names = (): string => running.map(({ name }) => name).join(", ");
    this.#until("processes on copied directories exit (R1)", 10_000, () => running.length === 0, names);
    // Replicas on a lost machine, and moves to it, are resolved only after placement declares it down.
    if (cluster.hasLostMachines) this.#setDownAfter(2000);
    this.#until(
      "admin operations finish",
      60_000,
      () => cluster.admin.settle(),
      () => "operations are still running",
      100,
    );
    this.#until(
      "in-flight calls finish",
      this.#plan.callTimeoutMs + 2000,
      () => this.#workload.running === 0,
    );
    const { servesAfterMs = Number.POSITIVE_INFINITY } = this.#plan;
    checkService(this.#history, faultsMs + servesAfterMs, healedMs);
    this.#tiers?.settle((...wait) => this.#await(...wait));
    // The final writes would hide a row that one replica has lost.
    cluster.compareStates();
    this.#checkKeysExpire();
    this.#checkShardsServe();
    this.#checkWatchDelivery();
    this.#settleStore();
    this.#until("replicas catch up", 8000 + 20 * electionMaxMs, () => cluster.isCaughtUp);
    cluster.compareStates();
    cluster.checkTiling();
    const clockDriftMax = (2 * this.#plan.driftPpmMax) / 1_000_000;
    checkHistory(this.#history, { clockDriftMax, clocks: this.#clocks });
    checkExpiry(this.#history, this.#clocks);
    checkRevisionOrder(this.#history, (key) => this.#clockOf(key));
    this.#store?.workload.check(2 * this.#clocks.offMsMax);
    this.#scrubs?.settle((...wait) => this.#await(...wait));
    let stopped = false;
    cluster.stop(() => {
      stopped = true;
    });
    this.#until("nodes stop", 10_000, () => stopped);
    this.#driver.throwIfViolated();
  }

  #startLoad(): void {
    this.#workload.start();
    this.#store?.start();
    this.#scrubs?.start();
    for (const watcher of this.#watchers) watcher.start();
  }

  /**
   * Identifies the clock that assigned a key's revisions. Merged shards used to have separate clocks, so
   * after a merge only writes to the same key are comparable.
   */
  #clockOf(key: string): number | undefined {
    return mayMerge(this.#plan) ? allOf(this.#workload.keys).indexOf(key) : this.#cluster.shardOf(key);
  }

  /** Liveness: once all faults are healed, expired keys disappear (R26). */
  #checkKeysExpire(): void {
    const { zeroMs, offMsMax } = this.#clocks;
    const isExpired = (response: CallResponse): boolean =>
      response.kind === "found" &&
      response.expiresMs !== undefined &&
      response.expiresMs - zeroMs + offMsMax < this.#clock.nowMs();
    const calls = allOf(this.#workload.keys).flatMap((key) =>
      this.#cluster.endpoints.slice(0, 1).map((endpoint) => ({ endpoint, key, kind: "get" as const })),
    );
    this.#runFinalCalls("expired keys disappear", calls, (response) => !isExpired(response));
  }

  #settleStore(): void {
    const { store, callTimeoutMs } = this.#plan;
    // The check of large results evicts idempotency records, after which a late copy is applied again.
    if (store?.hasLargeResults === true)
      this.#until("late copies finish", 3 * callTimeoutMs + 2000, () => this.#workload.openCopies === 0);
    this.#store?.settle();
  }

  #checkWatchDelivery(): void {
    for (const watcher of this.#watchers) watcher.disableBackpressure();
    const missing = (): string | undefined =>
      this.#watchers
        .map((one) => one.missing(knownChanges(this.#history)))
        .find((what) => what !== undefined);
    this.#await("watchers receive every change", 10_000 + 20 * this.#plan.timing.electionMaxMs, missing);
    for (const watcher of this.#watchers) watcher.stop();
  }

  /** Liveness: every key can be written, and can be read through every process. */
  #checkShardsServe(): void {
    const { endpoints } = this.#cluster;
    const calls = allOf(this.#workload.keys).flatMap((key, i) =>
      endpoints.map((endpoint, j) => ({
        endpoint,
        key,
        kind: j === i % endpoints.length ? ("write" as const) : ("get" as const),
      })),
    );
    this.#runFinalCalls("the final calls succeed", calls, () => true);
  }

  /**
   * Retries each call until it gets a definite response that `isAcceptable`. A call may still be rejected
   * shortly after healing: the disk guard, for example, checks free space only periodically.
   */
  #runFinalCalls(
    what: string,
    calls: readonly FinalCall[],
    isAcceptable: (response: CallResponse) => boolean,
  ): void {
    const boundMs = 8000 + 20 * this.#plan.timing.electionMaxMs;
    const endMs = this.#clock.nowMs() + boundMs;
    const open = new Map<string, string>();
    const send = ({ endpoint, key, kind }: FinalCall): void => {
      const name = `${endpoint.name} ${kind} ${key}`;
      const again = (last: string): void => {
        open.set(name, last);
        this.#clock.after(100, () => {
          if (this.#clock.nowMs() < endMs) send({ endpoint, key, kind });
        });
      };
      // An earlier disk failure may surface only now, in which case the node exits and restarts.
      if (!endpoint.alive) return again("down");
      open.set(name, "in flight");
      const leftMs = endMs - this.#clock.nowMs();
      const call: Call = kind === "get" ? { kind } : this.#workload.writeTo(key);
      this.#workload.call(endpoint, "last", key, call, leftMs, ({ response }) => {
        if (response !== undefined && isCertain(response) && isAcceptable(response)) {
          open.delete(name);
        } else again(response?.kind ?? "no response");
      });
    };
    for (const call of calls) send(call);
    this.#until(
      what,
      boundMs + 2000,
      () => open.size === 0,
      () =>
        [...open]
          .slice(0, 5)
          .map(([name, last]) => `${name}: ${last}`)
          .join("; "),
    );
  }

  get #clocks(): Clocks {
    return { zeroMs: new VirtualClock().wallMicros() / 1000, offMsMax: clockErrorMsOf(this.#plan) };
  }

  #configure(): void {
    const { downAfterMs, clockSkewMsMax } = this.#plan;
    if (downAfterMs !== undefined) this.#setDownAfter(downAfterMs);
    if (clockSkewMsMax !== undefined) this.#changeSettings({ max_clock_skew_ms: clockSkewMsMax });
  }

  #setDownAfter(downAfterMs: number): void {
    this.#changeSettings({ suspect_after_ms: Math.min(500, downAfterMs), down_after_ms: downAfterMs });
  }

  #changeSettings(settings: Readonly<Record<string, number>>): void {
    let done = false;
    this.#cluster.admin.configure(settings, () => {
      done = true;
    });
    this.#until("settings are accepted", 20_000, () => done);
  }

  #startSampling(): void {
    let samples = 0;
    const sample = (): void => {
      this.#cluster.checkTiling();
      samples += 1;
      if (samples % 4 === 0) this.#cluster.compareStates();
      // A long idle period changes little, and would spend a tenth of its CPU time here.
      const isIdleAhead = this.#clock.nowMs() + idleSampleMs < (this.#plan.idle?.ms ?? 0);
      this.#clock.after(isIdleAhead ? idleSampleMs : 250, sample);
    };
    this.#clock.after(250, sample);
  }

  #advance(durationMs: number): void {
    finish(this.#driver.advance(durationMs));
  }

  /**
   * Advances time until `holds` returns true, polling every `everyMs`. Throws a liveness violation after
   * `boundMs`.
   */
  #until(
    what: string,
    boundMs: number,
    holds: () => boolean,
    describe: () => string = () => this.#cluster.describeReadiness(),
    everyMs = 5,
  ): void {
    const waitMs = Math.min(boundMs, this.#plan.waitMsMax ?? boundMs);
    finish(this.#driver.until({ what, boundMs: waitMs, everyMs, holds, describe }));
  }

  /** Like `#until`, for an expensive condition that describes what is still `pending`. */
  #await(what: string, boundMs: number, pending: () => string | undefined): void {
    this.#until(
      what,
      boundMs,
      () => pending() === undefined,
      () => pending() ?? "",
      100,
    );
  }

  #traceResponse(operation: Operation): void {
    const { response, call, client, key } = operation;
    // Responses go into the hash only. They would crowd their causes out of the timeline.
    if (this.#driver.trace.hashing)
      this.#driver.trace.mark(
        this.#clock.nowMs(),
        `${client} ${call.kind} ${key} ${JSON.stringify(response)}`,
      );
  }
}
