// @module-tag slow
import { describe, expect, it } from "vitest";
import type { ChangesRequest, ChangesResult } from "#proto";
import { seededRandom } from "#runtime";
import { goodRules, type MergeRules } from "../testing/merge-driver.ts";
import { SplitFuzz } from "../testing/split-fuzz.ts";
import { TestWatcher } from "../testing/watcher.ts";

const none = new Uint8Array(0);
const only = process.env["SEED"];
const seeds = only === undefined ? [4, 1, 2] : [Number(only)];
const count = Number(process.env["SEEDS"] ?? 1);
/** A request without a response by then counts as lost. */
const patienceMs = 40;

/** Watches all keys from before the first write, polling any replica. */
class WatchedFuzz {
  readonly fuzz: SplitFuzz;
  readonly follower: TestWatcher;
  readonly #random;

  constructor(seed: number, rules?: MergeRules) {
    this.#random = seededRandom(`follower/${seed}`);
    this.fuzz = new SplitFuzz(seed, undefined, rules);
    const shards = () => this.fuzz.cluster.descriptors().values();
    this.follower = new TestWatcher(shards, (request) => this.#ask(request), { start: none, end: none });
  }

  #ask(request: ChangesRequest): ChangesResult {
    const { cluster } = this.fuzz;
    const lost: ChangesResult = { kind: "not_now", detail: "no answer" };
    const nodes = [...cluster.nodes.values()].filter(({ host }) => host.view(request.shard) !== undefined);
    const leader = cluster.nodes.get(cluster.leaderOf(request.shard) ?? 0);
    const node = this.#random.chance(0.5) ? leader : nodes[this.#random.below(Math.max(1, nodes.length))];
    if (nodes.length === 0) return { kind: "no_replica" };
    if (node === undefined) return lost;
    let received: ChangesResult | undefined;
    const waitMs = this.#random.below(patienceMs);
    node.caller.changes({ ...request, waitMs }, (result) => {
      received ??= result;
    });
    const endMs = cluster.clock.nowMs() + patienceMs;
    while (received === undefined && cluster.clock.step(endMs));
    const result = received ?? lost;
    received = result;
    return result;
  }

  run(): void {
    const { fuzz, follower } = this;
    const { cluster } = fuzz;
    cluster.until("the first leader", () => cluster.leaderOf(1) !== undefined);
    cluster.until("the first position", () => {
      follower.step();
      return follower.parts[0]?.position !== undefined;
    });
    fuzz.afterEvent = () => follower.step();
    fuzz.run(200);
    for (let i = 0; i < 50 && !follower.step(); i++);
  }

  /** The changes delivered for each key, and the writes acknowledged to its writer. */
  compare(): void {
    for (const { keys, values } of this.fuzz.writers) {
      for (const [i, key] of keys.entries()) {
        const changes = this.follower.delivered.filter((change) => Buffer.compare(change.key, key) === 0);
        expect(changes.map(({ value }) => Buffer.from(value ?? none).toString())).toEqual(values[i]);
      }
    }
  }
}

describe("a watcher of all keys from the first write (R27)", () => {
  it.each(seeds.slice(0, count))("receives each change once and in order: SEED=%i", (seed) => {
    const followed = new WatchedFuzz(seed);
    followed.run();
    expect(followed.follower.compacted).toBe(false);
    followed.compare();
  });

  it.each(seeds.slice(0, count))("continues across merges: SEED=%i", (seed) => {
    const followed = new WatchedFuzz(seed, goodRules);
    followed.run();
    expect(followed.follower.compacted).toBe(false);
    followed.compare();
  });
});
