import { type Procedure, run } from "#router/routing";
import { invariant } from "#runtime";
import { entryOf } from "./checker/entry-of.ts";
import type { History } from "./checker/history.ts";
import { Recorder } from "./checker/past/recorder.ts";
import { Violation } from "./checker/violation.ts";
import type { SimCluster } from "./cluster/cluster.ts";
import { LeaseCleanupCheck } from "./lease-cleanup.ts";
import { clockErrorMsOf, type Plan } from "./plan.ts";
import { checkStalledCommits } from "./stalled-commits.ts";
import { BusyReaders } from "./workload/store/busy-readers.ts";
import { addressOf, scratchKeyspace, textOf } from "./workload/store/names.ts";
import type { StorePlan } from "./workload/store/plan.ts";
import { checkRecordRetention } from "./workload/store/record-retention.ts";
import { StoreWorkload } from "./workload/store/store-workload.ts";

/**
 * Advances time until `pending` returns undefined. After `boundMs`, it fails the run with the text of
 * `pending`.
 */
export type Await = (what: string, boundMs: number, pending: () => string | undefined) => void;

/** The part that the store workload has in each phase of a run. */
export class StorePhases {
  readonly workload: StoreWorkload;
  readonly #plan: StorePlan;
  readonly #cluster: SimCluster;
  readonly #await: Await;
  readonly #healMs: number;
  readonly #leaseCleanup: Plan["leaseCleanup"];

  constructor(plan: Plan, store: StorePlan, cluster: SimCluster, history: History, wait: Await) {
    const { clock, random, monitor } = cluster.world;
    monitor.recorder = store.past && new Recorder();
    const { recorder } = monitor;
    this.#plan = store;
    this.#cluster = cluster;
    this.#await = wait;
    this.#leaseCleanup = plan.leaseCleanup;
    // A lease that was renewed under a clock that had jumped ahead lasts that much longer.
    this.#healMs = 12_000 + 10 * plan.timing.electionMaxMs;
    this.workload = new StoreWorkload({
      plan: store,
      clock,
      history,
      random: random.fork("store"),
      world: recorder && { recorder, wallMicrosMax: () => clock.wallMicros() + 1000 * clockErrorMsOf(plan) },
      endpoints: () => cluster.endpoints,
      shardOf: (name) => cluster.shardOf(textOf(addressOf(name).key), addressOf(name).keyspace),
    });
  }

  /** Creates the keyspaces, and waits until every router knows them. */
  prepare(): void {
    const { shards, hasScratch, past } = this.#plan;
    const historyOf = (name: "hash" | "range"): { history_ms?: number } =>
      past?.startsOn === true && past.keyspaces.includes(name) ? { history_ms: past.keepMs } : {};
    const wanted = [
      { name: "hash", partition: "hash", shards: shards.hash, slots: 16, ...historyOf("hash") },
      { name: "range", partition: "range", shards: shards.range, ...historyOf("range") },
      ...(hasScratch ? [{ name: scratchKeyspace, shards: 1 }] : []),
    ];
    const { admin, nodes, routers } = this.#cluster;
    if (past?.keepBytes !== undefined) admin.configure({ history_keep_bytes: past.keepBytes }, () => {});
    for (const keyspace of wanted) admin.createKeyspace(keyspace);
    const isKnown = (name: string): boolean =>
      [...nodes, ...routers].every(({ process }) => process?.routes.keyspace(name) !== undefined);
    this.#await("keyspaces are created", this.#healMs, () =>
      this.#cluster.isReady
        ? wanted.find(({ name }) => !isKnown(name))?.name
        : this.#cluster.describeReadiness(),
    );
    const { recorder } = this.#cluster.world.monitor;
    for (const { descriptor } of nodes[0]?.process?.routes.keyspaces() ?? [])
      recorder?.ledger.nameKeyspace(descriptor.id, descriptor.name, descriptor.partition);
  }

  start(): void {
    this.workload.start();
    const { lockMsMax } = this.#plan;
    if (lockMsMax !== undefined) this.#sampleLocks(lockMsMax, new Map());
  }

  /** @param sinceMs - when each transaction was first seen holding locks */
  #sampleLocks(lockMsMax: number, sinceMs: Map<string, number>): void {
    const { clock } = this.#cluster.world;
    for (const { transactions, group } of this.#cluster.nodes.flatMap(({ shards }) => shards)) {
      for (const { txnId } of transactions.locks.holders) {
        if (clock.nowMs() - entryOf(sinceMs, txnId, () => clock.nowMs()) <= lockMsMax) continue;
        const what = `transaction ${txnId} has had locks in shard ${group} for over ${lockMsMax} ms`;
        throw new Violation("locks are released", what);
      }
    }
    clock.after(100, () => this.#sampleLocks(lockMsMax, sinceMs));
  }

  /** Ends the load. */
  stop(): void {
    this.workload.stop();
    if (this.#plan.mustProgress && this.#cluster.admin.placement()?.runningSplits !== 0)
      throw new Violation(
        "splits make progress",
        "a split did not finish while transactions kept its shard busy",
      );
  }

  /** Liveness: once all faults are healed, all keys can be read, leases end, and nothing is left behind. */
  settle(): void {
    const { workload } = this;
    this.#await("transactions finish", this.#healMs, () => workload.unfinished);
    workload.startFinalReads();
    workload.past?.startFinalReads();
    this.#await("all keys can be read, and leases end", this.#healMs, () => workload.unfinished);
    this.#await("feeds catch up", this.#healMs, () => workload.past?.stopFeeds());
    for (const watcher of workload.watchers.all) watcher.disableBackpressure();
    this.#await("watchers receive every change", this.#healMs, () => workload.undelivered());
    for (const watcher of workload.watchers.all) watcher.stop();
    if (this.#plan.hasBusyReaders === true) this.#checkReaders();
    if (this.#plan.hasLargeResults === true) this.#checkRetention();
    if (this.#leaseCleanup !== "skipped") this.#checkLeaseCleanup();
    this.#await("nothing is left behind", this.#healMs, () => this.#leftover());
  }

  #checkLeaseCleanup(): void {
    const check = new LeaseCleanupCheck(this.#cluster, this.#await, this.#healMs);
    const blocked = check.run(this.#leaseCleanup === "blocked");
    if (blocked > 0) this.workload.counts["leases that waited for a dead shard"] = blocked;
  }

  #checkReaders(): void {
    this.#run("stalled commits finish", checkStalledCommits(this.#cluster));
    const { clock, random } = this.#cluster.world;
    const readers = new BusyReaders(clock, random.fork("busy readers"), () => this.#cluster.endpoints);
    readers.start();
    this.#await("readers finish beside writers", 2 * this.#healMs, () => readers.unfinished);
  }

  #checkRetention(): void {
    const { endpoints, world } = this.#cluster;
    const endpoint = endpoints.find(({ alive }) => alive);
    invariant(endpoint !== undefined, "a healed cluster has a running process");
    this.#run("a retry is replayed after large results", checkRecordRetention(world.clock, endpoint));
  }

  #run(what: string, procedure: Procedure): void {
    let pending: string | undefined = "a request is in flight";
    run(procedure, () => {
      pending = undefined;
    });
    this.#await(what, 2 * this.#healMs, () => pending);
  }

  #leftover(): string | undefined {
    for (const { name, shards } of this.#cluster.nodes) {
      for (const { transactions, cuts, group } of shards) {
        const where = `shard ${group} on ${name} has`;
        const { locks, commits, isSettled } = transactions;
        if (!isSettled) return `${where} ${locks.size} parts and ${commits.size} commit records`;
        if (!cuts.isClean) return `${where} a cut or undo rows`;
      }
    }
    return undefined;
  }
}
