// @module-tag slow
import { expect, it } from "vitest";
import { groupOfRow, metaTags } from "#proto";
import { type Random, seededRandom } from "#runtime";
import { Cluster } from "../testing/recovery.ts";

/**
 * By default, seeds whose survivors cannot continue the operation as it was.
 * `SEEDS=50 npx vitest run node/recovery` runs that many instead, from `SEED` on.
 */
const { SEED: from = 1, SEEDS: count } = process.env;
const seeds =
  count === undefined
    ? [5, 13, 19, 25, 28]
    : Array.from({ length: Number(count) }, (_, i) => Number(from) + i);
const keys = Array.from({ length: 24 }, (_, i) => `key-${i}`);

/** Starts a split or merge, and stops each survivor at another step of it. */
function interruptReshape(c: Cluster, survivors: readonly string[], random: Random): void {
  const id = 1 + random.below(3);
  const pair = random.chance(0.5) ? { id, with: id + 1 } : { id: id + 1, with: id };
  const request = random.chance(0.6)
    ? { operation: "shards.merge", parameters: pair }
    : { operation: "shards.split", parameters: { id } };
  // A split or a freeze results in version 2, and a merge in version 3.
  const version = request.operation === "shards.merge" ? 2 + random.below(2) : 2;
  c.any.router.admin(request, 5_000, () => {});
  const hasBegun = (): boolean =>
    [...c.nodes.values()].some(({ shards }) =>
      [id, id + 1].some((group) => shards.machineOf(group)?.descriptor?.epoch.version === version),
    );
  for (const endMs = c.clock.nowMs() + 60_000; !hasBegun() && c.clock.nowMs() < endMs;) c.clock.step();
  expect(hasBegun()).toBe(true);
  for (const name of survivors) {
    for (let steps = random.below(2 ** random.below(11)); steps > 0; steps--) c.clock.step();
    c.node(name).kill();
    c.nodes.delete(name);
    c.disks.get(name)?.crash(random, random.chance(0.5) ? { keep: "all" } : {});
  }
  for (const name of [...c.nodes.keys()]) c.crash(name);
}

it.each(seeds)("R43: a recovery during a split or merge keeps every surviving key: SEED=%i", (seed) => {
  const random = seededRandom(seed);
  const names = ["n1", "n2", "n3", "n4", "n5"].slice(0, 3 + random.below(3));
  const c = new Cluster(names, { shards: 4, replicas: 3, partition: "hash" });
  for (const key of keys) expect(c.put(key)).toMatchObject({ kind: "put" });
  c.until("all replicas are caught up", () => c.isCaughtUp);
  const first = random.below(names.length);
  // At most two nodes are lost, so every group has a surviving replica.
  const left = [...names, ...names].slice(first, first + names.length - 1 - random.below(2));
  interruptReshape(c, left, random);
  for (const name of left.filter((name) => c.survey(name).isInstalling)) {
    c.start(name);
    c.clock.advance(10_000);
    c.stop(name);
  }

  const plan = c.plan(...left);
  expect(plan.shards.filter(({ fate }) => fate === "empty")).toEqual([]);
  c.recover(plan, ...left);
  for (const name of left) {
    c.start(name);
    c.clock.advance(random.below(3_000));
  }
  const expectServed = (): void => {
    for (const node of c.nodes.values())
      for (const key of keys) expect(c.get(key, node)).toMatchObject({ kind: "found" });
    for (const key of keys) expect(c.put(key)).toMatchObject({ kind: "put" });
  };
  c.until("the survivors serve", () => left.every((name) => c.nodes.get(name)?.ready() === true));
  expectServed();

  for (const name of ["n6", "n7"].slice(left.length - 1)) c.start(name);
  const isRepaired = (): boolean => c.isHealthy && c.shards().every(({ replicas }) => replicas.length === 3);
  c.until("all shards have three replicas", isRepaired, 300_000);
  expectServed();
});

it("R43, R93: a shard that is recreated empty inherits no list of splits", () => {
  const c = new Cluster(["n1", "n2", "n3"], { shards: 3, replicas: 1, partition: "hash" });
  for (const { id } of c.shards()) expect(c.admin("shards.split", { id })).toMatchObject({ status: 202 });
  c.until("the splits", () => c.shards().length === 6 && c.isHealthy);
  for (const name of [...c.nodes.keys()]) c.stop(name);
  const plan = c.plan("n1");
  c.recover(plan, "n1");
  const splitRows = {
    family: "meta",
    start: Uint8Array.of(metaTags.hostSplits),
    end: Uint8Array.of(metaTags.hostSplits + 1),
  } as const;
  const { rows } = c.on("n1", (engine) => engine.scan(splitRows, { limit: 100 }));
  const withSplits = rows.filter((_, at) => at % 2 === 0).map(groupOfRow);
  const fates = withSplits.map((group) => plan.shards.find(({ id }) => id === group)?.fate);
  expect(plan.shards.map(({ fate }) => fate)).toContain("empty");
  expect(fates).toEqual(["whole"]);
});

it("R142: a shard that a recovery narrows keeps no logged version of the keys that it loses", () => {
  const c = new Cluster(["n1", "n2", "n3"], { shards: 1, replicas: 3, partition: "range" });
  c.admin("keyspaces.patch", { name: "default", history_ms: 3_600_000 });
  for (let i = 0; i < 100; i++) for (const key of ["kept-key", "lost-key"]) c.put(key);
  c.until("all replicas are caught up", () => c.isCaughtUp);
  for (const name of [...c.nodes.keys()]) c.stop(name);
  const range = {
    family: "meta",
    start: Uint8Array.of(metaTags.shardVersionBlocks),
    end: Uint8Array.of(metaTags.shardVersionSections + 1),
  } as const;
  const counts = (): number[] => {
    const text = Buffer.concat(c.on("n1", (engine) => engine.scan(range, { limit: 100 })).rows).toString(
      "latin1",
    );
    return ["kept-key", "lost-key"].map((key) => text.split(key).length - 1);
  };
  const [kept, lost] = counts();
  expect(lost).toBeGreaterThan(50);
  const plan = c.plan("n1");
  const shards = plan.shards.map((shard) => ({
    ...shard,
    descriptor: { ...shard.descriptor, end: Buffer.from("l") },
  }));
  c.recover({ ...plan, shards }, "n1");
  expect(counts()).toEqual([kept, 0]);
});
