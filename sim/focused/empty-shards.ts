/**
 * R31, R55, R79: a keyspace is created while a node is down. Ascending keys with a TTL then split its shards
 * and leave them empty, so they merge, beside faults, scans, snapshots and an ordered feed.
 * @module
 */
import { emptyTxn, isVacancy, latin1Of, noBytes, type Txn } from "#proto";
import type { OpenOutcome, ReadOutcome, ScanOutcome, TxnOutcome } from "#router/routing";
import { type Random, seededRandom } from "#runtime";
import { Violation } from "../checker/violation.ts";
import type { RouterRequest } from "../cluster/endpoint.ts";
import { calmPlan } from "../mutants/calm-plan.ts";
import type { Plan } from "../plan.ts";
import { pickOne } from "../workload/choices.ts";
import { keyOf } from "../workload/router-calls.ts";
import type { Focus, FocusedRun } from "./run.ts";

const keyspace = "events";
const timeoutMs = 2_000;
const everything = { start: noBytes, end: noBytes };

export const emptyShards: Focus = {
  name: "empty-shards",
  plan,
  phases,
  mutants: [],
};

function plan(seed: number): Plan {
  const nodes = pickOne(seededRandom(`empty-shards/${seed}`), [3, 3, 4]);
  const calm = calmPlan(seed);
  // With short logs, a node that returns passes the merges by snapshots.
  const logs = seed % 2 === 0 ? { compactLogBytes: 200, compactCapBytes: 400 } : {};
  return { ...calm, nodes, partition: "range", limits: { ...calm.limits, ...logs } };
}

async function phases(run: FocusedRun): Promise<void> {
  const { cluster } = run;
  const random = run.world.random.fork("empty shards");
  await run.form();
  await request(run, "config.set", { changes: { split_bytes: 65_536 } });
  const absent = pickOne(random, cluster.nodes);
  absent.kill({ keep: "random" });
  await run.advance(random.below(3_000));
  await run.until("the keyspace is created", 20_000, () => {
    if (shardsOf(run).length > 0) return undefined;
    cluster.admin.createKeyspace({ name: keyspace, partition: "range" });
    return "it has no shard";
  });
  const load = new Load(run);
  await load.start();
  await run.advance(3_000);
  run.count("shards with a vacancy", countVacancies(run));
  absent.start();
  for (let round = 0; round < 3; round++) await interruptMerge(run, random);
  await run.heal();
  await run.until("the shards are merged and complete", 120_000, () => {
    const { length } = shardsOf(run);
    const isDone = length <= run.plan.nodes && countVacancies(run) === 0 && cluster.admin.settle();
    return isDone ? undefined : `${length} shards have ${countVacancies(run)} vacancies`;
  });
  await run.until("the feed has every write", 30_000, () => load.undelivered());
  await run.advance(2_000);
}

function request(run: FocusedRun, operation: string, parameters: Record<string, unknown>): Promise<true> {
  return run.complete(operation, 10_000, () =>
    run.wait<true>((done) => run.cluster.admin.insist(operation, parameters, () => done(true))),
  );
}

function shardsOf({ cluster }: FocusedRun) {
  const { keyspaces = [], shards = [] } = cluster.admin.placement() ?? {};
  const id = keyspaces.find(({ name }) => name === keyspace)?.id;
  return shards.filter((shard) => shard.keyspace === id);
}

function countVacancies(run: FocusedRun): number {
  return shardsOf(run).flatMap(({ replicas }) => replicas.filter(({ nodeId }) => isVacancy(nodeId))).length;
}

/** Cuts the power of any node at any step of the next merge. */
async function interruptMerge(run: FocusedRun, random: Random): Promise<void> {
  const { cluster } = run;
  const merging = (): number => cluster.admin.placement()?.runningMerges ?? 0;
  await run.until("a merge begins", 60_000, () => (merging() > 0 ? undefined : "none is running"));
  await run.advance(random.below(150));
  run.count("merges interrupted", merging());
  const node = pickOne(random, cluster.nodes);
  node.kill({ keep: "random" });
  await run.advance(random.below(3_000));
  node.start();
}

const eventKey = (number: number): string => String(number).padStart(6, "0");

/** The clients. Every key has a TTL, so all shards end up empty. */
class Load {
  readonly #run: FocusedRun;
  readonly #acknowledged: string[] = [];
  readonly #delivered = new Set<string>();
  #written = 0;
  #token: string | undefined;

  constructor(run: FocusedRun) {
    this.#run = run;
  }

  async start(): Promise<void> {
    const run = this.#run;
    this.#follow(run.world.random.fork("feed"));
    await run.until("the feed starts", 20_000, () => (this.#token === undefined ? "no event" : undefined));
    run.startClients("writer", 1, 300, async (random) => {
      await this.#put(random, eventKey(++this.#written), 10_000, 3_000);
    });
    run.startClients("late writer", 1, 4_000, (random) => this.#writeLate(random));
    run.startClients("snapshots", 1, 3_000, (random) => this.#holdSnapshot(random));
  }

  undelivered(): string | undefined {
    return this.#acknowledged.find((key) => !this.#delivered.has(key));
  }

  async #put(random: Random, key: string, bytes: number, ttlMs: number): Promise<boolean> {
    const op = {
      kind: "put",
      key: keyOf(key),
      value: new Uint8Array(bytes),
      contentType: "",
      lifetime: { kind: "for", ms: ttlMs },
    } as const;
    const txn: Txn = { ...emptyTxn, then: [op] };
    const outcome = await this.#send<TxnOutcome>(random, `put ${key}`, ({ router }, done) =>
      router.execute({ keyspace, txn, timeoutMs }, done),
    );
    if (outcome?.kind === "applied") this.#acknowledged.push(key);
    return outcome?.kind === "applied";
  }

  /** Writes among the expired keys, to a shard that placement takes to be empty, and scans for the key. */
  async #writeLate(random: Random): Promise<void> {
    const run = this.#run;
    const key = `${eventKey(random.below(this.#written + 1))}/${run.operations}`;
    const ttlMs = 1_500;
    const expiresMs = run.nowMs + ttlMs - run.clockErrorMs;
    if (!(await this.#put(random, key, 1, ttlMs))) return;
    await run.sleep(random.below(1_000));
    const page = { reverse: random.chance(0.5), keysOnly: true, limit: 1_000, maxBytes: 2 ** 20 };
    const scanned = await this.#send<ScanOutcome>(random, "scan", ({ router }, done) =>
      router.scan({ keyspace, range: everything, consistency: "linearizable", timeoutMs, ...page }, done),
    );
    if (scanned?.kind !== "scanned" || scanned.rest !== undefined || run.nowMs >= expiresMs) return;
    if (!scanned.items.some((item) => latin1Of(item.key) === key))
      throw new Violation("a merge loses no write", `a scan lacks the acknowledged key ${key}`);
    run.count("late keys found");
  }

  /** The snapshot covers only the first shard, which is the target of its merges. */
  async #holdSnapshot(random: Random): Promise<void> {
    const range = { start: keyOf("!"), end: keyOf("#") };
    const opened = await this.#send<OpenOutcome>(random, "snapshot", ({ router }, done) =>
      router.snapshots.open({ keyspaces: [keyspace], range, ttlMs: 10_000, timeoutMs }, done),
    );
    if (opened?.kind !== "opened") return;
    await this.#run.sleep(1_000);
    const read = await this.#send<ReadOutcome>(random, "read", ({ router }, done) =>
      router.read(
        { keyspace, key: range.start, consistency: "linearizable", snapshot: opened.id, timeoutMs },
        done,
      ),
    );
    if (read?.kind === "failed" && read.code === "snapshot_gone")
      throw new Violation("an automatic merge ends no snapshot", `${read.detail} (R55)`);
    if (read?.kind === "absent") this.#run.count("snapshots read");
    await this.#send(random, "close", ({ router }, done) =>
      router.snapshots.close({ id: opened.id, timeoutMs }, done),
    );
  }

  /** Follows the feed for a second on any node, and resumes after a pause in which shards merge. */
  #follow(random: Random): void {
    const run = this.#run;
    const { clock } = run.world;
    const from = this.#token === undefined ? {} : { from: this.#token };
    const intent = { keyspace, ranges: [everything], values: false, initial: false, ordered: {}, timeoutMs };
    const endMs = run.nowMs + 1_000;
    clock.after(1_000 + random.below(5_000), () => this.#follow(random));
    run.pick(random, run.cluster.nodes).process?.router.watch(
      { ...intent, ...from },
      {
        started: (watch) => void clock.after(1_000, () => watch.close()),
        event: (event, token) => {
          if (run.nowMs >= endMs) return false;
          this.#token = token;
          for (const { key, change } of event.kind === "transaction" ? event.changes : [])
            if (change.kind === "put") this.#deliver(latin1Of(key));
          return true;
        },
        ended: (code) => {
          if (code === "compacted")
            run.fail(new Violation("a feed survives merges", "it is compacted (R79)"));
        },
      },
    );
  }

  #deliver(key: string): void {
    if (this.#delivered.has(key)) this.#run.fail(new Violation("a feed repeats nothing", `${key} (R79)`));
    this.#delivered.add(key);
  }

  #send<T>(random: Random, what: string, call: RouterRequest<T>): Promise<T | undefined> {
    const run = this.#run;
    return run.send(run.pick(random, run.cluster.nodes), what, timeoutMs, call);
  }
}
