/**
 * R111: two of five nodes are killed, so that one shard has no quorum. It keeps receiving small and large
 * calls through its old leader, which also leads the healthy shards. No call to those may fail.
 * @module
 */
import { setTimeout as delay } from "node:timers/promises";
import { type BehindRange, type Entry, Kvorum, KvorumError, op } from "#client";
import { Cluster } from "../support/launcher/cluster.ts";
import type { Scope } from "../support/launcher/scope.ts";
import { until } from "../support/wait.ts";

export interface DeadShardOptions {
  readonly outageMs: number;
  /** Replaces the default of `max_inflight_bytes`. */
  readonly inflightMib: number | undefined;
  /** Multiplies the intervals between calls. */
  readonly pace: number;
  readonly say: (line: string) => void;
}

/** A kind of call, and the interval between its starts in ms. */
type Load = readonly [name: string, everyMs: number, call: (kv: Kvorum, n: number) => Promise<unknown>];

const small = new Uint8Array(32_000);
const large = new Uint8Array(2 ** 20);
/**
 * The old leader takes up to two election timeouts to notice the loss, and its writes fill the limits until
 * then. The healthy calls of that time may therefore retry.
 */
const noticeMs = 3_000;

/** The keys from `d` to `e` are those of the shard that fails. */
const deadLoads: readonly Load[] = [
  ["scan", 10, (kv, n) => kv.scan({ prefix: `d/${n}` }, { limit: 10 }).toArray()],
  ["put", 20, (kv, n) => kv.put(`d/${n % 1_000}`, "1")],
  ["get", 50, (kv, n) => kv.get(`d/${n % 1_000}`)],
  ["put of 1 MiB", 60, (kv, n) => kv.put(`d/large/${n % 10}`, large)],
  [
    "transaction",
    200,
    (kv, n) => kv.txn({ then: ["a/t", `d/${n % 10}`, "z/t"].map((key) => op.put(key, "1")) }),
  ],
];

const healthyLoads: readonly Load[] = [
  ["put", 50, (kv, n) => kv.put(`a/${n % 100}`, "1")],
  ["get", 50, (kv, n) => kv.get(`z/${n % 100}`)],
  ["put of 32 kB", 200, (kv, n) => kv.put(`y/${n % 10}`, small)],
  ["put of 1 MiB", 2_000, (kv, n) => kv.put(`y/large/${n % 4}`, large)],
  ["scan", 100, (kv) => kv.scan({ prefix: "a/" }, { limit: 10 }).toArray()],
  ["scan of another keyspace", 100, (kv) => kv.keyspace("other").scan({}, { limit: 10 }).toArray()],
  ["transaction", 500, (kv, n) => kv.txn({ then: [`a/t${n % 10}`, "z/t"].map((key) => op.put(key, "1")) })],
];

/** @returns the violations */
export async function deadShardDrill(scope: Scope, options: DeadShardOptions): Promise<readonly string[]> {
  const { outageMs, say } = options;
  const { cluster, shard } = await arrange(scope, options);
  const url = cluster.member("n1").client.url;
  // The outage lasts until every healthy call has ended, so a call that waits for it fails with any timeout.
  const retrying = new Kvorum({ url, timeout: "60s" });
  const strict = new Kvorum({ url, timeout: "60s", retry: false });
  const failing = new Kvorum({ url, timeout: "5s", retry: false });
  const watch = await Watch.open(retrying);
  scope.defer(async () => watch.close());

  await Promise.all(["n4", "n5"].map((name) => cluster.member(name).kill()));
  say(`n4 and n5 are killed, and shard ${shard} has no quorum`);
  const backlog = new Backlog();
  const isOver = (): boolean => backlog.isClearFor(outageMs - noticeMs) && watch.behind.length > 0;
  const healthyClient = (): Kvorum => (backlog.isClearFor(0) ? strict : retrying);
  const burst = [...Array(80).fill(small), ...Array(8).fill(large)].map((value, n) =>
    failing.put(`d/burst/${n}`, value).catch(() => {}),
  );
  const watched: Load = ["watched put", 200, (kv, n) => watch.put(kv, `${n % 2 === 0 ? "a" : "z"}/w/${n}`)];
  const [dead, healthy] = await Promise.all([
    Promise.all(deadLoads.map((load) => repeat(load, () => failing, options.pace, isOver))),
    Promise.all(
      [...healthyLoads, watched].map((load) =>
        repeat(backlog.track(load), healthyClient, options.pace, isOver),
      ),
    ),
    ...burst,
  ]);
  for (const result of dead) say(`failed shard, ${describe(result)}`);
  for (const result of healthy) say(`healthy shards, ${describe(result)}`);
  const violations = healthy.filter(({ failures }) => failures.size > 0).map(describe);
  const behind = JSON.stringify(watch.behind);
  if (behind !== JSON.stringify([{ shard, start: "d/w/", end: "d/w0" }]))
    violations.push(`the watch reports ${behind} as behind`);
  await until("the watch has the healthy shards' changes", () => watch.isComplete);

  for (const name of ["n4", "n5"]) cluster.member(name).start();
  await until("the shard serves again", () => watch.put(retrying, "d/w/after"));
  await until("the watch has caught up", () => watch.isComplete && watch.behind.length === 0);
  say(`the watch has delivered ${watch.delivered.length} changes`);
  // A put that has timed out may have been applied beside its repeat, with another revision.
  const changes = new Set(watch.delivered.map(({ key, revision }) => `${key} ${revision}`));
  if (changes.size < watch.delivered.length) violations.push("the watch repeats a change");
  cluster.assertAlive();
  return violations;
}

/** Forms the cluster from three nodes, so that the other two hold only what is moved there. */
async function arrange(
  scope: Scope,
  { inflightMib }: DeadShardOptions,
): Promise<{ cluster: Cluster; shard: number }> {
  const defer: Scope["defer"] = (end) => scope.defer(end);
  const cluster = await Cluster.startHealthy({
    folder: scope.folder(),
    shards: 1,
    partition: "range",
    hasHistory: false,
    defer,
  });
  const { admin } = new Kvorum(cluster.member("n1").client.url);
  const limit = inflightMib === undefined ? {} : { max_inflight_bytes: inflightMib * 2 ** 20 };
  await admin.changeSettings({ rebalance_enabled: false, merge_empty: false, ...limit });
  await admin.createKeyspace({ name: "other", partition: "hash", shards: 2 });
  const shardOf = async (key: string): Promise<number> => (await admin.locateKey({ key })).shard;
  const operate = (what: string, begin: () => Promise<{ readonly operation: string }>): Promise<unknown> =>
    until(what, async () => admin.waitForOperation((await begin()).operation));
  for (const at of ["d", "e"])
    await operate("a shard splits", async () => admin.splitShard(await shardOf(at), { at }));
  await cluster.add();
  await cluster.add();
  const shard = await shardOf("d");
  await operate("a replica moves", () => admin.moveReplica(shard, { from: "n2", to: "n4" }));
  await operate("a replica moves", () => admin.moveReplica(shard, { from: "n3", to: "n5" }));
  for (const { id, leader } of await cluster.untilCaughtUp())
    if (leader !== "n1") await operate("a leader moves", () => admin.transferLeader(id, { to: "n1" }));
  return { cluster, shard };
}

/**
 * The healthy calls of the first `noticeMs`. A call that makes only one attempt starts after they have ended,
 * because on a busy machine it would spend its timeout behind them.
 */
class Backlog {
  readonly #calls: Promise<unknown>[] = [];
  #clearedMs = Number.POSITIVE_INFINITY;

  constructor() {
    void delay(noticeMs).then(async () => {
      await Promise.allSettled(this.#calls);
      this.#clearedMs = performance.now();
    });
  }

  track([name, everyMs, call]: Load): Load {
    const tracked: Load[2] = (kv, n) => {
      const result = call(kv, n);
      if (!this.isClearFor(0)) this.#calls.push(result);
      return result;
    };
    return [name, everyMs, tracked];
  }

  isClearFor(durationMs: number): boolean {
    return performance.now() - this.#clearedMs >= durationMs;
  }
}

interface Result {
  readonly name: string;
  readonly durationsMs: number[];
  /** The number of failed calls, by code and outcome. */
  readonly failures: Map<string, number>;
}

/** Starts calls at their rate, whether or not the earlier ones have ended. */
async function repeat(
  [name, everyMs, call]: Load,
  client: () => Kvorum,
  pace: number,
  isOver: () => boolean,
): Promise<Result> {
  const result: Result = { name, durationsMs: [], failures: new Map() };
  const calls: Promise<void>[] = [];
  const timed = async (n: number): Promise<void> => {
    const startMs = performance.now();
    try {
      await call(client(), n);
    } catch (error) {
      if (!KvorumError.is(error)) throw error;
      const kind = [error.code, error.rejectedBy, error.outcome].filter(Boolean).join(" ");
      result.failures.set(kind, (result.failures.get(kind) ?? 0) + 1);
    }
    result.durationsMs.push(performance.now() - startMs);
  };
  for (let n = 0, nextMs = performance.now(); !isOver(); n++) {
    calls.push(timed(n));
    // After a pause of the machine, the missed calls together would exceed the limits without an outage.
    nextMs = Math.max(nextMs + everyMs * pace, performance.now());
    await delay(Math.max(0, nextMs - performance.now()));
  }
  await Promise.all(calls);
  return result;
}

function describe({ name, durationsMs, failures }: Result): string {
  const sorted = durationsMs.toSorted((a, b) => a - b);
  const at = (share: number): number => Math.round(sorted[Math.floor(share * (sorted.length - 1))] ?? 0);
  const failed = [...failures].map(([kind, count]) => `${count} ${kind}`).join(", ") || "none";
  const durations = `median ${at(0.5)} ms, p99 ${at(0.99)} ms, at most ${at(1)} ms`;
  return `${name}: ${sorted.length} calls, ${durations}; failed: ${failed}`;
}

/** A plain watch of keys in the failing shard and in its two neighbours. */
class Watch {
  readonly delivered: Entry<unknown>[] = [];
  behind: readonly BehindRange[] = [];
  readonly #acknowledged: string[] = [];
  readonly #closed = new AbortController();

  static async open(kv: Kvorum): Promise<Watch> {
    const watch = new Watch();
    await new Promise<void>((ready, reject) => void watch.#follow(kv, ready).catch(reject));
    return watch;
  }

  get isComplete(): boolean {
    const delivered = new Set(this.delivered.map(({ key }) => key));
    return this.#acknowledged.every((key) => delivered.has(key));
  }

  async put(kv: Kvorum, key: string): Promise<true> {
    await kv.put(key, "1");
    this.#acknowledged.push(key);
    return true;
  }

  close(): void {
    this.#closed.abort();
  }

  async #follow(kv: Kvorum, ready: () => void): Promise<void> {
    const onBehind = (behind: readonly BehindRange[]): void => {
      this.behind = behind;
    };
    const ranges = ["a/w/", "d/w/", "z/w/"].map((prefix) => ({ prefix }));
    for await (const change of kv.watch(ranges, {
      onBehind,
      onCompacted: "throw",
      signal: this.#closed.signal,
    })) {
      if (change.type === "ready") ready();
      if (change.type === "put") this.delivered.push(change.entry);
    }
  }
}
