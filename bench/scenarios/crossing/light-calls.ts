/**
 * The sequential round trips between nodes that a call takes under a light load. The count is the time that a
 * delay of the network adds to the call, over the delay of one round trip.
 * @module
 */
import { type Kvorum, op } from "#client";
import { invariant } from "#runtime";
import { arrangeShards, prefixOf, shardCount } from "./six-shards.ts";

const roundTripMs = 40;
const keysPerShard = 20;
/** The pause between two calls. */
const gapMs = 45;

/** Three real or simulated nodes with one range shard. */
export interface DelayedCluster {
  /** It has the addresses of all nodes. */
  readonly kv: Kvorum;
  nowMs(): number;
  pause(ms: number): Promise<void>;
  /** Lets time pass until the promise has settled. */
  settle(promise: Promise<unknown>): Promise<unknown>;
  /** Adds this time to each message between two nodes. */
  setDelay(oneWayMs: number): void;
}

export interface RoundTrips {
  readonly count: number;
  /** The mean duration of the call without the delay. */
  readonly nearMs: number;
}

/** @param turn - selects the shards, so that each leads its share of the calls */
type Call = (kv: Kvorum, turn: number) => Promise<unknown>;

/** No two consecutive turns share a key, so none waits for the locks of the one before. */
const keyOf = (turn: number, shard = turn): string => `${prefixOf(shard)}${turn % keysPerShard}`;

function expectAll(count: number): void {
  invariant(count === shardCount * keysPerShard, "a list has every key");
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

/** @param turns - the calls of each kind, with and without the delay; a multiple of the number of shards */
export async function countRoundTrips(
  cluster: DelayedCluster,
  turns: number,
): Promise<ReadonlyMap<string, RoundTrips>> {
  const { kv } = cluster;
  await cluster.settle(arrangeShards(kv));
  const keys = Array.from({ length: shardCount * keysPerShard }, (_, at) =>
    keyOf(Math.floor(at / shardCount), at),
  );
  await cluster.settle(kv.batch(keys.map((key) => op.put(key, 0))));
  const meanMs = async (call: Call): Promise<number> => {
    let sumMs = 0;
    for (let turn = 0; turn < turns; turn++) {
      await cluster.pause(gapMs);
      const startMs = cluster.nowMs();
      await cluster.settle(call(kv, turn));
      sumMs += cluster.nowMs() - startMs;
    }
    return sumMs / turns;
  };
  await cluster.pause(1_000);
  const counts = new Map<string, RoundTrips>();
  for (const [name, call] of Object.entries(calls)) {
    cluster.setDelay(0);
    // The client learns the routes, and real nodes compile the call's code.
    await meanMs(call);
    const nearMs = await meanMs(call);
    cluster.setDelay(roundTripMs / 2);
    counts.set(name, { count: ((await meanMs(call)) - nearMs) / roundTripMs, nearMs });
    await cluster.pause(1_000);
  }
  return counts;
}
