/** Every kind of call, for healthy shards and for those without a quorum. @module */
import { type Kvorum, op } from "#client";
import type { Random } from "#runtime";
import { Violation } from "../../checker/violation.ts";
import { inflightBytes } from "./layout.ts";

export type Call = (kv: Kvorum, random: Random) => Promise<unknown>;

/** Six such values fill the share of large writes. */
export const largeValue: Uint8Array = new Uint8Array(inflightBytes / 8);
const quarterValue = largeValue.subarray(0, largeValue.length / 4);
const indexes = { size: { by: (value: unknown) => `${value}`.length } };

/** The calls that need only healthy shards. Each client has keys of its own, so none conflicts. */
export function healthyCalls(own: string): Readonly<Record<string, Call>> {
  const [a, f, z] = [`a/${own}`, `f/${own}`, `z/${own}`];
  return {
    put: (kv, random) => kv.put(random.chance(0.5) ? f : z, "1"),
    "large put": (kv) => kv.put(`b/${own}`, largeValue),
    get: (kv, random) => kv.get(random.chance(0.5) ? f : `${z}/read`),
    scan: (kv) => kv.scan({ prefix: z }, { limit: 10 }).toArray(),
    "reverse scan": (kv) => kv.scan({ start: "f" }, { limit: 10, reverse: true }).toArray(),
    "hash scan": (kv) => kv.keyspace("other").scan({ prefix: own }).toArray(),
    count: (kv) => kv.count({ prefix: a }),
    batch: (kv) => kv.getMany([a, f, `${z}/read`]),
    "range delete": (kv) => kv.deleteRange({ prefix: `z/gone/${own}` }),
    transaction: (kv) => kv.txn({ then: [op.put(a, "1"), op.put(f, "1"), op.put(z, "1")] }),
    "transaction of keyspaces": (kv) =>
      kv.transaction(async (tx) => {
        tx.put(a, `${(await tx.get(z))?.revision}`);
        tx.keyspace("other").put(own, "1");
      }),
    lease: async (kv) => {
      const lease = await kv.lease({ ttl: "30s" });
      await kv.put(`z/leased/${own}`, "1", { lease });
      await lease.revoke();
    },
    snapshot: async (kv) => {
      const snapshot = await kv.keyspace("other").snapshot();
      await snapshot.get(own);
      await snapshot.close();
    },
    "live map": async (kv) => (await kv.live({ prefix: z })).close(),
    collection: (kv, random) => kv.collection("zoo", { indexes }).put(own, random.hex(1 + random.below(3))),
    queue: async (kv) => {
      const queue = kv.queue(own);
      const { id } = await queue.add("job");
      if (!(await queue.cancel(id))) throw new Violation("a job can be cancelled", `job ${id} of ${own}`);
    },
  };
}

const dead = (random: Random): string => `d/${random.hex(2)}`;
/** Keys of a healthy shard that the failing one leaves locked. */
export const lockedKeys: readonly string[] = ["e/0", "e/1", "e/2"];
const locked = (random: Random): string => lockedKeys[random.below(lockedKeys.length)] ?? "";

/** The calls that need a shard without a quorum, or a key whose lock waits for one. */
export const deadCalls: Readonly<Record<string, Call>> = {
  put: (kv, random) => kv.put(dead(random), "1"),
  "large put": (kv, random) => kv.put(dead(random), largeValue),
  get: (kv, random) => kv.get(dead(random)),
  scan: (kv, random) => kv.scan({ prefix: dead(random) }, { limit: 10 }).toArray(),
  "hash scan": (kv, random) =>
    kv
      .keyspace("spread")
      .scan({ prefix: random.hex(2) })
      .toArray(),
  count: (kv, random) => kv.count({ prefix: dead(random) }),
  // A burst of larger ones would overload the node with its healthy puts alone.
  batch: (kv, random) =>
    kv.batch([op.put(`b/batch/${random.below(4)}`, quarterValue), op.put(dead(random), "1")]),
  "range delete": (kv, random) => kv.deleteRange({ prefix: `${dead(random)}/gone` }),
  // These would lock keys that the healthy calls read. A write of one would wait in the client (R122).
  transaction: (kv, random) =>
    kv.txn({
      then: [op.put("a/home", "1"), op.put(dead(random), "1"), op.put(`z/c${random.below(2)}/read`, "1")],
    }),
  snapshot: async (kv) => (await kv.snapshot()).close(),
  "live map": async (kv, random) => (await kv.live({ prefix: dead(random) })).close(),
  collection: (kv, random) => kv.collection("dorm", { indexes }).put(random.hex(2), "1"),
  queue: (kv, random) => kv.keyspace("spread").queue(random.hex(1)).add("job"),
  "locked get": (kv, random) => kv.get(locked(random)),
  "locked put": (kv, random) => kv.put(locked(random), largeValue),
  "locked scan": (kv) => kv.scan({ prefix: "e/" }, { limit: 10, keysOnly: true }).toArray(),
  "locked snapshot": async (kv) => (await kv.snapshot({ prefix: "e/" })).close(),
};
