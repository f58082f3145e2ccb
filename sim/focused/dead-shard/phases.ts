import { type Kvorum, KvorumError, op, unavailableShardOf } from "#client";
import type { Random } from "#runtime";
import { Violation } from "../../checker/violation.ts";
import { pickOne, pickSome } from "../../workload/choices.ts";
import type { Focus, FocusedRun } from "../run.ts";
import { Clients } from "./clients.ts";
import { arrange, inflightRequests, insist, type Layout, operate, shardOf } from "./layout.ts";
import { type Call, deadCalls, healthyCalls, largeValue, lockedKeys } from "./loads.ts";
import { Watcher } from "./watcher.ts";

/**
 * Until a router has noticed the outage, and a lock counts as stalled, it cannot tell them from overload. A
 * healthy call may need a retry of its client meanwhile, but none afterwards.
 */
const noticeMs = 3_000;
/** The outage is noticed and has become long by then. */
const longMs = noticeMs + 5_000;
/** Placement's operations start then. Healthy calls may wait for them. */
const calmMs = 6_500;
/** The timeout of a healthy call without retries. It is shorter than a lock takes to be resolved. */
const strictMs = 700;

/** @param kinds - the calls of the failing shards. Default: a few kinds, each of which exceeds the limits */
export function phasesWith(kinds?: readonly string[]): Focus["phases"] {
  return async (run) => {
    const clients = new Clients(run);
    const layout = await arrange(run, (nodes) => clients.open("operator", nodes));
    const outage = new Outage(run, clients, layout);
    await outage.surviveElection();
    await outage.begin(kinds ?? pickSome(run.world.random.fork("kinds"), Object.keys(deadCalls), 3));
    await outage.checkOperations();
    await outage.checkRejections();
    await outage.checkWatch();
    await outage.end();
  };
}

const ignore = (): void => {};

class Outage {
  readonly #run: FocusedRun;
  readonly #layout: Layout;
  readonly #random: Random;
  /** All load goes through one node, which is the survivor in most runs. */
  readonly #retrying: Kvorum;
  readonly #strict: Kvorum;
  readonly #watcher: Watcher;
  #startMs = Number.POSITIVE_INFINITY;
  /** After the shard's return its load is an ordinary overload, so a healthy call may need a retry again. */
  #hasReturned = false;
  #deadCalls = 0;

  constructor(run: FocusedRun, clients: Clients, layout: Layout) {
    this.#run = run;
    this.#layout = layout;
    this.#random = run.world.random.fork("outage");
    const entry = [pickOne(this.#random, [layout.survivor, ...layout.stable])];
    this.#retrying = clients.open("retrying", entry);
    this.#strict = clients.open("strict", entry, { retry: false, timeout: 5_000 });
    this.#watcher = new Watcher(run, clients.open("watcher", layout.stable));
  }

  /** More calls than the budget of a long outage wait for an election, and none fails. */
  async surviveElection(): Promise<void> {
    const run = this.#run;
    const leader = pickOne(this.#random, this.#layout.failing);
    await this.#transferTo(leader.name);
    run.note(`FAULT ${leader.name} is paused`);
    leader.pause();
    const calls: Promise<unknown>[] = [];
    await run.complete("the calls of an election succeed", 10_000, async () => {
      for (let i = 0; i < 0.4 * inflightRequests; i++) {
        calls.push(this.#mustSucceed("put in an election", this.#strict.put(`d/${i}`, "1")));
        await run.sleep(5);
      }
      return await Promise.all(calls);
    });
    leader.resume();
    await run.untilReady("the node returns");
  }

  /** Takes the quorum under a burst of large writes and undecided transactions, and starts all load. */
  async begin(kinds: readonly string[]): Promise<void> {
    const run = this.#run;
    const random = this.#random;
    const { failing, survivor } = this.#layout;
    await this.#transferTo(pickOne(random, [survivor, survivor, ...failing]).name);
    this.#watcher.connect();
    await run.until("the watch opens", 5_000, () => (this.#watcher.isOpen ? undefined : "no event"));
    await run.complete("a watched key is written", 5_000, () => this.#watcher.write("d/"));
    const isKilled = random.chance(0.5);
    run.count(isKilled ? "nodes killed" : "nodes paused");
    run.note(`FAULT ${failing.map(({ name }) => name)} are ${isKilled ? "killed" : "paused"}`);
    for (const node of failing) {
      if (isKilled) node.kill({ keep: "all" });
      else node.pause();
    }
    this.#startMs = run.nowMs;
    for (const key of lockedKeys)
      this.#mayFail(this.#retrying.txn({ then: [op.put("d/home", "1"), op.put(key, "1")] }));
    for (let i = 0; i < 6; i++) this.#mayFail(this.#strict.put(`d/${i}`, largeValue));
    for (const [name, call] of Object.entries(deadCalls))
      if (kinds.includes(name)) this.#startDeadLoad(name, call);
    // A router knows of an outage only while calls meet it.
    run.startClients("dead reader", 1, 200, () => this.#strict.get("d/read").then(ignore, ignore));
    for (let i = 0; i < 2; i++) this.#startHealthyLoad(`c${i}`);
    await run.advance(calmMs);
  }

  /** The watch delivers the healthy shards' changes and names the other, also after it has resumed. */
  async checkWatch(): Promise<void> {
    const run = this.#run;
    const watcher = this.#watcher;
    const isReported = (): boolean =>
      watcher.behind.length === 1 && watcher.behind[0]?.shard === this.#layout.shard;
    await run.until("the watch names the shard", 20_000, () => (isReported() ? undefined : "no report"));
    for (const prefix of ["c/", "z/"] as const) {
      await run.complete("a watched key is written", 5_000, () => watcher.write(prefix));
      await run.until("healthy shards deliver", 5_000, () => watcher.missing());
      if (prefix === "c/") watcher.connect();
    }
  }

  /** Beyond the budget, writes fail at once, and say which shard they need. */
  async checkRejections(): Promise<void> {
    const run = this.#run;
    const { shard } = this.#layout;
    await run.advance(Math.max(0, this.#startMs + longMs - run.nowMs));
    const failures: unknown[] = [];
    const count = 0.6 * inflightRequests;
    await run.complete("writes beyond the budget fail", 10_000, async () => {
      for (let i = 0; i < count; i++) this.#strict.put(`d/${i}`, "1").catch((error) => failures.push(error));
      await run.sleep(50);
      return true;
    });
    const isNamed = (error: unknown): boolean =>
      KvorumError.is(error, "unavailable") &&
      error.outcome === "not_applied" &&
      unavailableShardOf(error) === shard;
    if (failures.length < count / 3 || !failures.every(isNamed))
      throw new Violation("writes beyond the budget fail", `${failures.length} have, such as ${failures[0]}`);
  }

  /** Placement splits, moves and scrubs healthy shards, although the same is requested for the other. */
  async checkOperations(): Promise<void> {
    const run = this.#run;
    const { shard, survivor, spare } = this.#layout;
    const admin = this.#retrying.admin;
    const move = { from: survivor.name, to: spare.name };
    this.#mayFail(admin.splitShard(shard, { at: "d/8" }));
    this.#mayFail(admin.moveReplica(shardOf(run, "", "spread"), move));
    await operate(run, admin, "a healthy shard splits", () =>
      admin.splitShard(shardOf(run, "y"), { at: "y" }),
    );
    await operate(run, admin, "a healthy shard moves", () => admin.moveReplica(shardOf(run, "r"), move));
    await insist(run, "a scrub starts", () => admin.startScrub());
    const healthy = run.cluster.groups.length - 2;
    await run.until("healthy shards are scrubbed", 30_000, () => {
      const checked = run.cluster.admin.placement()?.scrubRun?.checked ?? 0;
      return checked >= healthy ? undefined : `${checked} of ${healthy}`;
    });
  }

  /** The shard returns under load. Its calls succeed, the watch misses nothing, and no permit remains. */
  async end(): Promise<void> {
    const run = this.#run;
    const watcher = this.#watcher;
    const { failing, stable } = this.#layout;
    run.note("the nodes return");
    this.#hasReturned = true;
    for (const node of failing) {
      node.resume();
      node.start();
    }
    await insist(run, "the shard serves again", () => watcher.write("d/"));
    run.isLoading = false;
    await run.until("the watch catches up", 15_000, () =>
      watcher.behind.length > 0 ? "it reports a shard" : watcher.missing(),
    );
    watcher.close();
    await run.heal();
    await run.until("all requests end", 30_000, () => {
      const busy = stable.find(({ process }) => process?.router.inFlight !== 0);
      return this.#deadCalls > 0 || busy ? `${this.#deadCalls} calls, and those of ${busy?.name}` : undefined;
    });
  }

  #startDeadLoad(name: string, call: Call): void {
    const run = this.#run;
    run.count(`dead load: ${name}`);
    run.startClients(`dead ${name}`, 1, 1_200, async (random) => {
      for (let i = 0; i < 8; i++) {
        this.#mayFail(call(this.#strict, random));
        await run.sleep(1);
      }
    });
  }

  #startHealthyLoad(own: string): void {
    const run = this.#run;
    const calls = Object.entries(healthyCalls(own));
    run.startClients(`healthy ${own}`, 1, 400, async (random) => {
      const [name, call] = pickOne(random, calls);
      const startMs = run.nowMs;
      const isNoticed = startMs > this.#startMs + noticeMs && !this.#hasReturned;
      await this.#mustSucceed(name, call(isNoticed ? this.#strict : this.#retrying, random));
      const isCalm = isNoticed && run.nowMs < this.#startMs + calmMs && name !== "snapshot";
      if (isCalm && run.nowMs - startMs > strictMs)
        throw new Violation("a healthy call does not wait", `${name} took ${run.nowMs - startMs} ms`);
      run.count(`healthy: ${name}`);
    });
  }

  async #mustSucceed(name: string, call: Promise<unknown>): Promise<void> {
    try {
      await call;
    } catch (error) {
      this.#run.fail(new Violation("a call of available shards succeeds", `${name}: ${error}`));
    }
  }

  #mayFail(call: Promise<unknown>): void {
    this.#deadCalls += 1;
    this.#run.requestTurn();
    void call
      .catch((error: unknown) => {
        if (!KvorumError.is(error) || error.code === "internal") this.#run.fail(error);
      })
      .then(() => {
        this.#deadCalls -= 1;
      });
  }

  async #transferTo(to: string): Promise<void> {
    const { admin } = this.#retrying;
    const { shard } = this.#layout;
    if (this.#run.cluster.leaderOf(shard)?.name === to) return;
    await operate(this.#run, admin, "the leader moves", () => admin.transferLeader(shard, { to }));
  }
}
