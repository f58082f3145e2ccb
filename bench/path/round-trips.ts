/**
 * The sequential round trips between nodes that a call takes under a light load. The count is the time that a
 * delay of the network adds to the call, over the delay of one round trip.
 * @module
 */
import { type Kvorum, op } from "#client";
import { invariant } from "#runtime";
import { PathCluster } from "./cluster.ts";
import { Served } from "./served.ts";

const roundTripMs = 40;
/** The first letter of each shard's keys. Neighbours have different leaders. */
const letters = ["a", "b", "c", "d", "e", "f"];
const keysPerShard = 20;
/** The pause between two calls. */
const gapMs = 45;

/** @param turn - selects the shards, so that each leads its share of the calls */
type Call = (kv: Kvorum, turn: number) => Promise<unknown>;

/** No two turns share a key, so none waits for the locks of the one before. */
const keyOf = (turn: number, shard = turn): string => `k/${letters[shard % letters.length]}/${turn}`;

function expectAll(count: number): void {
  invariant(count === letters.length * keysPerShard, "a list has every key");
}

const calls: Readonly<Record<string, Call>> = {
  get: (kv, turn) => kv.get(keyOf(turn)),
  put: (kv, turn) => kv.put(keyOf(turn), 0),
  list: async (kv) => expectAll((await kv.scan({ prefix: "k/" }).toArray()).length),
  count: async (kv) => expectAll(await kv.count({ prefix: "k/" })),
  live: async (kv) => {
    const live = await kv.live({ prefix: "k/" });
    expectAll(live.size);
    live.close();
  },
  snapshot: async (kv, turn) => {
    const snapshot = await kv.snapshot();
    await snapshot.get(keyOf(turn));
    await snapshot.close();
  },
  transfer: (kv, turn) =>
    kv.transaction(async (tx) => {
      const [from, to] = [keyOf(turn), keyOf(turn, turn + 1)];
      const [debited, credited] = await Promise.all([tx.get(from), tx.get(to)]);
      tx.put(from, Number(debited?.value) - 1);
      tx.put(to, Number(credited?.value) + 1);
    }),
  "two puts": (kv, turn) =>
    kv.txn({ then: [op.put(keyOf(turn), 0), op.put(keyOf(turn, turn + 1), 0)] }, { results: false }),
};

/** Three nodes hold six range shards, and the client has all addresses. */
export async function measureRoundTrips(): Promise<Readonly<Record<string, number>>> {
  const cluster = new PathCluster({ partition: "range", shards: 1, syncMs: 0.3 });
  const served = new Served(cluster);
  await served.open();
  await served.settle(arrange(served.kv, cluster));
  const meanMs = async (call: Call): Promise<number> => {
    let sumMs = 0;
    for (const turn of letters.keys()) {
      cluster.runFor(gapMs);
      const startMs = cluster.nowMs;
      await served.settle(call(served.kv, turn));
      sumMs += cluster.nowMs - startMs;
    }
    return sumMs / letters.length;
  };
  // The client learns the routes from a few calls.
  cluster.runFor(1_000);
  await meanMs((kv, turn) => kv.put(keyOf(turn), 0));
  const { network } = cluster;
  const nearMs = network.delayMs;
  const counts: [string, number][] = [];
  for (const [name, call] of Object.entries(calls)) {
    network.delayMs = nearMs;
    const withoutMs = await meanMs(call);
    network.delayMs = nearMs + roundTripMs / 2;
    counts.push([name, ((await meanMs(call)) - withoutMs) / roundTripMs]);
    cluster.runFor(1_000);
  }
  cluster.close();
  return Object.fromEntries(counts);
}

async function arrange(kv: Kvorum, { members }: PathCluster): Promise<void> {
  const { admin } = kv;
  const shardsInOrder = () => members[0]?.node.routes.keyspace("default")?.sorted ?? [];
  await admin.changeSettings({ merge_empty: false });
  for (const letter of letters.slice(1)) {
    const last = shardsInOrder().at(-1)?.shard.id ?? 0;
    await admin.waitForOperation((await admin.splitShard(last, { at: `k/${letter}` })).operation);
  }
  for (const [at, { shard, leader }] of [...shardsInOrder()].entries()) {
    const to = members[at % members.length];
    invariant(to !== undefined, "a cluster has nodes");
    if (to.node.routes.node(leader ?? 0)?.name === to.name) continue;
    await admin.waitForOperation((await admin.transferLeader(shard.id, { to: to.name })).operation);
  }
  const keys = letters.flatMap((letter) =>
    Array.from({ length: keysPerShard }, (_, i) => `k/${letter}/${i}`),
  );
  await kv.batch(keys.map((key) => op.put(key, 0)));
}
