/** How well a cluster spreads its load without an operator, with the same CPU quota for each node. @module */
import { availableParallelism } from "node:os";
import { join } from "node:path";
import { Kvorum } from "#client";
import { type ApiType, defaultSettings } from "#proto";
import { Cluster, inheritedEnvironment, Scope } from "#test/support";
import { median } from "../../report/statistics.ts";
import type { Run } from "../../run.ts";
import { Admin } from "../../servers/admin.ts";
import { limitCpu } from "../../servers/cpu-quota.ts";
import { setWindow, shortWindowMs, untilPruned } from "../../servers/history.ts";
import { cpuUs } from "../../servers/proc.ts";
import { urlOf } from "../../servers/served.ts";
import { Application } from "../client/application.ts";
import type { LoopResult } from "../client/closed-loop.ts";
import { Operator } from "../replace/operator.ts";
import { type BalanceCase, tenants } from "./cases.ts";
import { type Arrangement, arrange, evenShards, fill } from "./layouts.ts";
import type { BalanceRound, BalanceSpec } from "./process.ts";

type Member = Cluster["members"][number];

export interface BalanceResult {
  readonly name: BalanceCase;
  /** Calls per second in the layout that placement has made, and in the one by hand, in alternating turns. */
  readonly unattended: readonly number[];
  readonly byHand: readonly number[];
  /** Of a `join`: the same for a keyspace on the first three nodes, which serve all their calls. */
  readonly onThree: readonly number[];
  /** The CPU time of the busiest node over the mean, in the turns of `unattended`. */
  readonly busiest: number;
  /** The moves, splits and transfers after the time to adapt; undefined without that phase. */
  readonly laterOperations: number | undefined;
  readonly failures: number;
}

/** Six nodes get this share of the cores. NATS and the client need the rest, and some must stay idle. */
const nodesShare = 0.6;
const roundMs = 10_000;
const warmUpMs = 15_000;
/** The lead-in fills the window of key history, and lets the client spread its reads. */
const turns = { count: 3, leadInMs: 4_000, ms: 4_000 };
const inFlight = { list: 32, put: 128 };
/** Of a `shift`: all shards, and those that get the load. */
const shiftShards = { all: 24, busy: 6 };
const handKeyspace = "by-hand";
const threeKeyspace = "on-three";
const everyTenant = Array.from({ length: tenants }, (_, tenant) => tenant);

interface Turn {
  readonly perSecond: number;
  /** Each node's share of its quota. */
  readonly shares: readonly number[];
}

export function quotaCores(): number {
  return Math.min(0.9, (nodesShare * availableParallelism()) / 6);
}

export async function measureBalance(run: Run): Promise<BalanceResult[]> {
  const results: BalanceResult[] = [];
  for (const name of run.balanceCases) {
    run.log(name);
    const cluster = await Cluster.start({
      folder: join(run.directory, name),
      nodes: 6,
      partition: "range",
      shards: 1,
      isStarted: false,
      environmentOf: () => ({ environment: inheritedEnvironment() }),
      defer: (end) => run.scope.defer(end),
    });
    results.push(await new Experiment(run, name, cluster).measure());
    await run.scope.end();
  }
  return results;
}

class Experiment {
  readonly #run: Run;
  readonly #name: BalanceCase;
  readonly #cluster: Cluster;
  readonly #kv: Kvorum;
  readonly #operator: Operator;
  readonly #application: Application<BalanceRound, LoopResult, BalanceSpec>;
  readonly #quotas = new Scope();
  #tenants: readonly number[] = everyTenant;
  #failures = 0;
  #lastOperation = 0;

  constructor(run: Run, name: BalanceCase, cluster: Cluster) {
    this.#run = run;
    this.#name = name;
    this.#cluster = cluster;
    const hosts = cluster.members.slice(0, 3).map(({ client: { host, port } }) => ({ host, port }));
    this.#kv = new Kvorum(hosts.map(urlOf));
    this.#operator = new Operator(new Admin({ hosts, assertAlive: () => cluster.assertAlive() }));
    this.#application = new Application(
      { urls: hosts.map(urlOf), valueBytes: run.valueBytes, keyspaceWithoutDiscovery: threeKeyspace },
      "../balance/process",
    );
    run.scope.defer(() => this.#application.stop());
    run.scope.defer(() => this.#quotas.end());
  }

  async measure(): Promise<BalanceResult> {
    const { balanceSeconds, balanceSteadyMinutes } = this.#run;
    await (this.#isJoin ? this.#prepareJoin() : this.#prepareShift());
    await this.#observe(balanceSeconds * 1000);
    const steadyMs = this.#isJoin ? balanceSteadyMinutes * 60_000 : 0;
    const laterOperations = steadyMs < roundMs / 2 ? undefined : await this.#observe(steadyMs);
    return { name: this.#name, ...(await this.#compare()), laterOperations, failures: this.#failures };
  }

  get #isJoin(): boolean {
    return this.#name.startsWith("join");
  }

  async #prepareJoin(): Promise<void> {
    const { members } = this.#cluster;
    await this.#begin(members.slice(0, 3));
    await this.#warmUp();
    await this.#adapt();
    await this.#observe(2 * roundMs);
    this.#run.log("three nodes join");
    for (const member of members.slice(3)) member.start();
    // The load continues while they start.
    await Promise.all([this.#load(2_000), ...members.slice(3).map((member) => member.untilReady())]);
    this.#limit(members.slice(3));
  }

  async #prepareShift(): Promise<void> {
    await this.#begin(this.#cluster.members);
    const shards = evenShards(shiftShards.all);
    await arrange(this.#kv, this.#operator, { keyspace: "default", tenants: everyTenant, shards });
    await this.#warmUp();
    await this.#adapt();
    await this.#observe(roundMs);
    this.#run.log("the load shifts");
    // The even shards are in the first copyset.
    const shardOf = (tenant: number): number => Math.floor((tenant * shiftShards.all) / tenants);
    this.#tenants = everyTenant.filter(
      (tenant) => shardOf(tenant) % 2 === 0 && shardOf(tenant) < 2 * shiftShards.busy,
    );
  }

  /** Starts and fills a cluster, and leaves it frozen. */
  async #begin(members: readonly Member[]): Promise<void> {
    for (const member of members) member.start();
    await Promise.all(members.map((member) => member.untilReady()));
    await this.#cluster.untilCaughtUp();
    await this.#operator.untilIdle();
    await this.#freeze();
    await fill(this.#kv, everyTenant, this.#run.valueBytes);
  }

  async #freeze(): Promise<void> {
    await this.#operator.configure({ rebalance_enabled: false, split_qps: 10_000_000, merge_empty: false });
    await this.#operator.untilIdle();
  }

  /** Restores the defaults, with `split_qps` scaled like the CPU. */
  async #adapt(): Promise<void> {
    const split_qps = Math.round(quotaCores() * defaultSettings.split_qps);
    await this.#operator.configure({ rebalance_enabled: true, split_qps, merge_empty: true });
    await this.#newOperations();
  }

  /** Under its quota, a node would compile its code for minutes. */
  async #warmUp(): Promise<void> {
    await this.#quotas.end();
    await this.#load(warmUpMs);
    this.#limit(this.#running);
  }

  get #running(): Member[] {
    return this.#cluster.members.filter(({ running }) => running);
  }

  #limit(members: readonly Member[]): void {
    for (const { process } of members) limitCpu(process.pid, quotaCores(), this.#quotas);
  }

  async #load(measureMs: number, keyspace = "default"): Promise<Turn> {
    const call = this.#name.endsWith("list") ? "list" : "put";
    const usedUs = (): number[] => this.#running.map(({ process }) => cpuUs([process.pid]));
    const [before, startMs] = [usedUs(), performance.now()];
    const loop = { inFlight: inFlight[call], warmUpMs: 0, measureMs, serverPids: [] };
    const result = await this.#application.run({ ...loop, call, keyspace, tenants: this.#tenants });
    const quotaUs = 1000 * (performance.now() - startMs) * quotaCores();
    this.#failures += result.failures;
    if (result.failures > 0) this.#run.log(`${result.failures} failed calls: ${result.lastFailure}`);
    const shares = usedUs().map((us, at) => (us - (before[at] ?? us)) / quotaUs);
    return { perSecond: result.calls / result.seconds, shares };
  }

  /** Runs the load, and logs what placement does. @returns the number of its operations */
  async #observe(forMs: number): Promise<number> {
    let count = 0;
    for (const endMs = performance.now() + forMs; performance.now() + roundMs / 2 < endMs;) {
      const [{ perSecond, shares }, nodes] = await Promise.all([
        this.#load(roundMs),
        this.#kv.admin.listNodes(),
      ]);
      const causes = new Set(nodes.flatMap(({ saturation }) => saturation?.cause ?? []));
      const percents = shares.map((share) => Math.round(100 * share)).join(" ");
      this.#run.log(`${Math.round(perSecond)}/s; % of the quotas: ${percents}; ${[...causes].join(", ")}`);
      for (const { kind, state, reason, shard } of await this.#newOperations()) {
        this.#run.log(`  ${kind} ${state}: ${reason}`);
        if (shard !== undefined) count += 1;
      }
    }
    return count;
  }

  async #newOperations(): Promise<ApiType<"Operation">[]> {
    const all = await this.#kv.admin.listOperations();
    const recent = all
      .filter(({ id }) => Number(id) > this.#lastOperation)
      .sort((a, b) => Number(a.id) - Number(b.id));
    this.#lastOperation = Number(recent.at(-1)?.id ?? this.#lastOperation);
    return recent;
  }

  /** Measures the present layout in turns with keyspaces that have one equal shard for each node. */
  async #compare(): Promise<Pick<BalanceResult, "unattended" | "byHand" | "onThree" | "busiest">> {
    await this.#freeze();
    await this.#quotas.end();
    await setWindow(this.#cluster, shortWindowMs);
    await this.#addKeyspace(handKeyspace, evenShards(6));
    const firstCopyset = evenShards(6).filter((nodes) => nodes.includes("n1"));
    // Writes do not split a shard that every node holds (R145).
    const shardsOnThree = this.#name === "join-put" ? firstCopyset.slice(0, 1) : firstCopyset;
    if (this.#isJoin) await this.#addKeyspace(threeKeyspace, shardsOnThree);
    await untilPruned(this.#cluster);
    await this.#warmUp();
    const own: Turn[] = [];
    const byHand: number[] = [];
    const onThree: number[] = [];
    for (let turn = 0; turn < turns.count; turn++) {
      if (this.#isJoin) onThree.push((await this.#turn(threeKeyspace)).perSecond);
      own.push(await this.#turn("default"));
      byHand.push((await this.#turn(handKeyspace)).perSecond);
    }
    const used = this.#running.map((_, at) => median(own.map(({ shares }) => shares[at] ?? 0)));
    const busiest = (Math.max(...used) * used.length) / used.reduce((sum, share) => sum + share, 0);
    return { unattended: own.map(({ perSecond }) => perSecond), byHand, onThree, busiest };
  }

  async #addKeyspace(keyspace: string, shards: Arrangement["shards"]): Promise<void> {
    await this.#kv.admin.createKeyspace({ name: keyspace, partition: "range", history_ms: shortWindowMs });
    await arrange(this.#kv, this.#operator, { keyspace, tenants: this.#tenants, shards });
    await fill(this.#kv.keyspace(keyspace), this.#tenants, this.#run.valueBytes);
    await this.#load(warmUpMs / 2, keyspace);
  }

  async #turn(keyspace: string): Promise<Turn> {
    await untilPruned(this.#cluster);
    await this.#load(turns.leadInMs, keyspace);
    return await this.#load(turns.ms, keyspace);
  }
}
