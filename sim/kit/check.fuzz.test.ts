// @module-tag slow
import { expect, it } from "vitest";
import { type Kvorum, KvorumError, op, when } from "#client";
import { type Random, seededRandom } from "#runtime";
import { startTestCluster, type TestCluster } from "./mod.ts";

/** `SEED=7` replays one seed; `SEED=1-200` or `SEEDS=200` runs a range. */
const [first = 1, last = first] = (process.env["SEED"] ?? `1-${process.env["SEEDS"] ?? 1}`)
  .split("-")
  .map(Number);
const seeds = Array.from({ length: last - first + 1 }, (_, i) => first + i);

const keys = ["a", "b", "{t}1", "{t}2", "{t}3", "n"];

/** Performs random client operations on a small set of keys and values. */
class User {
  readonly #kv: Kvorum;
  readonly #random: Random;
  /** The revision most recently read or written. */
  #revision = 1;

  constructor(kv: Kvorum, random: Random) {
    this.#kv = kv;
    this.#random = random;
  }

  async act(): Promise<void> {
    const kv = this.#kv;
    const key = this.#pick(keys);
    const ifRevision = this.#revision;
    const effect = this.#pick<() => Promise<unknown>>([
      async () => {
        this.#revision = (await kv.put(key, this.#pick(["x", "y", 5, { z: 1 }]))).revision;
      },
      async () => {
        this.#revision = (await kv.get(key, { consistency: this.#pick(["leader", "stale"]) }))?.revision ?? 1;
      },
      () => kv.put(key, "short", { ttl: 200 + this.#random.below(3_000) }),
      () => kv.put(key, "x", this.#pick([{ ifRevision }, { ifAbsent: true }])),
      () => kv.delete(key),
      () => kv.delete(key, { ifRevision }),
      () => kv.increment("n", 1, this.#pick([{}, { ttl: "5s" }])),
      () => kv.touch(key, "2s"),
      () => kv.update(key, () => this.#pick([null, "updated"])),
      () => kv.getMany(keys),
      () => kv.deleteRange({ prefix: this.#pick(["{t}", "a"]) }),
      async () => {
        for await (const _ of kv.scan({}, this.#pick([{}, { reverse: true }, { limit: 2 }])));
      },
      () => kv.batch([op.put(key, "batch"), op.get(this.#pick(keys)), op.increment("n"), op.delete("b")]),
      () =>
        kv.txn({
          if: [when.count({ prefix: "{t}" }, this.#random.below(4))],
          then: [op.put("a", "x"), op.increment("n"), op.get("b"), op.put("a", "y")],
          else: [op.delete("b"), op.get("a")],
        }),
      () => kv.transaction(async (tx) => tx.put(this.#pick(["a", "b"]), (await tx.get(key))?.revision ?? 0)),
      () =>
        kv.txn({
          if: [this.#pick([when.exists("{t}1"), when.value("{t}1", "x"), when.revision("{t}3", ifRevision)])],
          then: [op.put("{t}1", "x"), op.get("{t}2"), op.increment("{t}4")],
          else: this.#pick([
            [op.get("{t}1"), op.get("{t}3")],
            [op.put("{t}3", "x"), op.delete("{t}1")],
          ]),
        }),
    ]);
    await effect().catch((error: unknown) => expect(KvorumError.is(error), String(error)).toBe(true));
  }

  #pick<T>(from: readonly T[]): T {
    return from[this.#random.below(from.length)] as T;
  }
}

async function disturb(cluster: TestCluster, random: Random): Promise<void> {
  for (let times = 0; times < 5; times++) {
    const ms = 1 + random.below(3_000);
    const node = cluster.nodes[random.below(cluster.nodes.length)]!;
    const kind = random.below(4);
    if (kind === 0) await node.kill({ loseUnsynced: random.chance(0.5) });
    if (kind === 1) await node.pause(ms);
    const mend = kind === 2 ? cluster.partition([node]) : cluster.network({ drop: 0.1, delay: 10 });
    await cluster.advance(ms);
    mend();
    if (kind === 0) await node.start();
  }
}

it.each(seeds)(
  "a correct cluster passes check() under random operations and faults: SEED=%i",
  async (seed) => {
    await using cluster = await startTestCluster({ seed, shards: 4 });
    const random = seededRandom(`users/${seed}`);
    const busy = [1, 2, 3].map(async (name) => {
      const user = new User(cluster.client({ timeout: "2s" }), random.fork(`${name}`));
      for (let times = 0; times < 40; times++) await user.act();
    });
    await Promise.all([...busy, disturb(cluster, random)]);
    await cluster.check();
  },
);
