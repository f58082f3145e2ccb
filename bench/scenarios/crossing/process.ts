/** The application of the benchmark of work that spans shards: one client, in a closed loop. @module */
import { deepEqual, equal } from "node:assert/strict";
import { seededRandom } from "#runtime";
import { type Loop, type LoopResult, runLoop } from "../client/closed-loop.ts";
import type { ApplicationSpec } from "../client/process.ts";
import { clientOf, kvorumStore } from "../client/stores.ts";
import { forEachNumber } from "../operations/fixture.ts";
import type { CrossingCall } from "./names.ts";
import { prefixOf, shardCount } from "./six-shards.ts";

/** `fill` writes the keys, and `check` verifies what all rounds have left. Neither is measured. */
export type CrossingRound = (Loop & { readonly call: CrossingCall }) | { readonly call: "fill" | "check" };

interface User {
  readonly email: string;
  readonly team: number;
}

const records = 2_000;
const batchKeys = 100;
const indexes = {
  email: { by: (user: User) => user.email, unique: true },
  team: { by: (user: User) => user.team },
} as const;

const spec = JSON.parse(process.argv[2] ?? "") as ApplicationSpec;
const client = await clientOf(spec);
const kv = new client.Kvorum({ urls: spec.urls, timeout: "30s" });
const store = kvorumStore(client, kv);
const users = kv.collection<User, typeof indexes>("users", { indexes });
const queue = kv.queue("jobs", client.counter);
const random = seededRandom("crossing");
const value = Buffer.from(random.hex(spec.valueBytes), "hex");
const keysPerShard = Math.ceil(spec.keys / shardCount);
/** Resolves the call of each job that has not run yet. */
const unfinishedJobs = new Map<number, () => void>();
let nextId = 0;

const anyKey = (shard = random.below(shardCount)): string =>
  `${prefixOf(shard)}data/${random.below(keysPerShard)}`;

/** Two different keys, in one shard or in two neighbours. */
function twoKeys(folder: string, shards: 1 | 2): readonly [string, string] {
  const shard = random.below(shardCount);
  const first = random.below(keysPerShard);
  const second = (first + 1 + random.below(keysPerShard - 1)) % keysPerShard;
  return [`${prefixOf(shard)}${folder}/${first}`, `${prefixOf(shard + shards - 1)}${folder}/${second}`];
}

function putTwo(shards: 1 | 2): Promise<unknown> {
  return kv.txn({ then: twoKeys("data", shards).map((key) => client.op.put(key, value)) });
}

const calls: Readonly<Record<CrossingCall, () => Promise<unknown>>> = {
  put: () => store.put(anyKey(), value),
  get: async () => equal(await store.get(anyKey()), value.length),
  "two-puts-1": () => putTwo(1),
  "two-puts-2": () => putTwo(2),
  "transfer-1": () => store.transfer(...twoKeys("accounts", 1)),
  "transfer-2": () => store.transfer(...twoKeys("accounts", 2)),
  async lease() {
    const lease = await kv.lease({ ttl: "60s" });
    await kv.put(`${prefixOf(random.below(shardCount))}leased/${nextId++}`, value, { lease });
    await lease.revoke();
  },
  "index-put"() {
    const id = nextId++;
    return users.put(`${id % records}`, { email: `${id}@example.com`, team: id });
  },
  async job() {
    const id = nextId++;
    const finished = new Promise<void>((resolve) => unfinishedJobs.set(id, resolve));
    await queue.add(id);
    await finished;
  },
};

async function fill(): Promise<void> {
  const entries = Array.from({ length: shardCount * keysPerShard }, (_, at) => {
    const [prefix, number] = [prefixOf(Math.floor(at / keysPerShard)), at % keysPerShard];
    return [
      [`${prefix}data/${number}`, value] as const,
      [`${prefix}accounts/${number}`, Buffer.from("0")] as const,
    ];
  }).flat();
  await forEachNumber(Math.ceil(entries.length / batchKeys), 8, (batch) =>
    store.putAll(entries.slice(batch * batchKeys, (batch + 1) * batchKeys)),
  );
}

async function check(): Promise<void> {
  let sum = 0;
  for (let shard = 0; shard < shardCount; shard++) {
    sum += await store.sum(`${prefixOf(shard)}accounts/`);
    equal(await kv.count({ prefix: `${prefixOf(shard)}leased/` }), 0, "a revoked lease has left a key");
  }
  equal(sum, 0, "a transfer was not atomic");
  deepEqual(await users.checkIndexes(), []);
}

/** One worker runs during the round, with a place for every call. */
async function runJobs(loop: Loop): Promise<LoopResult> {
  const stop = new AbortController();
  const finish = ({ value: id }: { readonly value: number }): void => {
    unfinishedJobs.get(id)?.();
    unfinishedJobs.delete(id);
  };
  const worker = queue.work(finish, { concurrency: loop.inFlight, signal: stop.signal });
  const result = await runLoop(loop, calls.job);
  stop.abort();
  await worker;
  return result;
}

async function run(round: CrossingRound): Promise<LoopResult | null> {
  if ("inFlight" in round) return round.call === "job" ? runJobs(round) : runLoop(round, calls[round.call]);
  await (round.call === "fill" ? fill() : check());
  return null;
}

process.on("message", (round: CrossingRound) => void run(round).then((result) => process.send?.(result)));
// Exit with the parent.
process.on("disconnect", () => process.exit());
