// @module-tag slow
import { expect, it } from "vitest";
import { type ApiType, dataKey, equalBytes, isVacancy, noBytes } from "#proto";
import { silentLogger } from "#runtime";
import { StorageError } from "#storage";
import { MemoryDisk, openMemory } from "#storage/testing";
import { type Member, readIdentity } from "../identity/identity.ts";
import type { AssembledNode, AssembleOptions } from "../mod.ts";
import { TestCluster } from "../testing/cluster.ts";
import { awaitRelease, type Release } from "./release.ts";

const reason = "Corruption: block checksum mismatch";
const keys = [..."abcdefgh"];

/** Three nodes with two shards, which have all of `keys`. */
class Fixture {
  readonly cluster: TestCluster;
  /** The nodes that have deleted their stores, in order. */
  readonly replaced: string[] = [];
  /** The nodes on their first stores. */
  readonly #first: ReadonlyMap<string, AssembledNode>;

  constructor(options: Partial<AssembleOptions> = {}) {
    this.cluster = new TestCluster(
      ["n1", "n2", "n3"],
      { shards: 2, replicas: 3, partition: "hash" },
      options,
    );
    const changes = { rebalance_enabled: false, scrub_interval_ms: 0 };
    this.cluster.until("it is whole", () => this.isWhole);
    expect(this.cluster.admin("config.set", { changes }).kind).toBe("ok");
    for (const key of keys) this.cluster.put(key);
    this.cluster.until("caught up", () => this.cluster.isCaughtUp);
    this.#first = new Map(this.cluster.nodes);
  }

  get isWhole(): boolean {
    const { model, isHealthy } = this.cluster;
    return isHealthy && model?.placement.working.size === 3 && model.placement.operation === undefined;
  }

  /** Gives the node a bad block in the keys of `shard`, which only a cursor reads. */
  corrupt(name: string, shard: number): void {
    const node = this.cluster.node(name);
    const { keyspace, start } = this.cluster.model!.shards.get(shard)!.descriptor;
    const open = node.engine.cursor.bind(node.engine);
    node.engine.cursor = (ranges) => {
      const cursor = open(ranges);
      const first = dataKey(keyspace, start);
      if (!ranges.some((range) => range.family === "data" && equalBytes(range.start, first))) return cursor;
      return {
        close: () => cursor.close(),
        next: (_rows, _bytes, done) => {
          node.noteDamage(reason);
          done(new StorageError("read_failed", reason));
        },
      };
    };
  }

  /** Writes to both shards until `holds`, and replaces each store that is released meanwhile. */
  serveUntil(what: string, holds: () => boolean): void {
    const { cluster } = this;
    for (let round = 0; !holds(); round++) {
      expect(round, what).toBeLessThan(400);
      const through = [...cluster.nodes.values()].find(({ nodeId }) => nodeId === 1);
      const outcomes: string[] = [];
      for (const key of keys)
        cluster.write(
          `new ${key}`,
          "v",
          (one) => outcomes.push(one.kind === "put" ? "put" : JSON.stringify(one)),
          through,
        );
      // `until` would fail at the exit of a released node.
      do cluster.clock.advance(200);
      while (outcomes.length < keys.length);
      expect(new Set(outcomes)).toEqual(new Set(["put"]));
      for (const name of cluster.fatal.keys()) this.#replaceStore(name);
    }
  }

  serveFor(durationMs: number): void {
    const untilMs = this.cluster.clock.nowMs() + durationMs;
    this.serveUntil("the time passes", () => this.cluster.clock.nowMs() >= untilMs);
  }

  damageOf(name: string): string | undefined {
    return (this.cluster.admin("nodes.get", { name }).body as ApiType<"Node">).damage;
  }

  nodesOf(shard: number): readonly number[] {
    return this.cluster.model?.shards.get(shard)?.descriptor.replicas.map(({ nodeId }) => nodeId) ?? [];
  }

  addNode(): void {
    this.cluster.start("n4");
    this.cluster.until("n4 is usable", () => this.cluster.model?.nodes.get(4)?.usable === true);
  }

  scrub(parameters = {}): void {
    expect(this.cluster.admin("scrub.start", parameters).kind).toBe("ok");
    this.cluster.until("the scrub ends", () => this.cluster.model?.state.scrubRun?.state === "done");
  }

  /** Makes one of the node's rows in shard 1 differ. */
  alter(name: string): void {
    const { engine } = this.cluster.node(name);
    const [key, value] = engine.scan({ family: "data", start: noBytes }, { limit: 1 }).rows;
    const batch = engine.batch();
    batch.put("data", key!, value!.with(-1, 0));
    engine.write(batch, { sync: true }, () => {});
  }

  #replaceStore(name: string): void {
    const { cluster } = this;
    expect(cluster.fatal.get(name)).toMatchObject({ code: "damaged" });
    cluster.fatal.delete(name);
    const old = this.#first.get(name)!;
    old.kill();
    const { clock, random } = cluster;
    const parts = { reason, clock, random, logger: silentLogger, wire: cluster.network.wire(`x${name}`) };
    const identity = readIdentity(old.engine) as Member;
    const release = cluster.wait<Release>("released", (done) => awaitRelease({ ...parts, identity }, done));
    cluster.disks.set(name, new MemoryDisk());
    const engine = openMemory(cluster.disk(name), { clock });
    const batch = engine.batch();
    if (release.ok) release.fill(batch);
    engine.write(batch, { sync: true }, () => {});
    cluster.start(name, { engine });
    this.replaced.push(name);
  }
}

it("R117: two nodes with bad blocks in different shards are rebuilt in turn, while both shards serve", () => {
  const f = new Fixture();
  f.corrupt("n2", 2);
  f.cluster.node("n3").noteDamage(reason);
  f.serveUntil("n2 finds its damage", () => f.cluster.node("n2").isDamaged);
  expect(f.replaced).toEqual([]);
  f.serveUntil("both are rebuilt", () => f.replaced.length === 2 && f.isWhole);
  expect(f.replaced).toEqual(["n3", "n2"]);
  for (const key of keys) expect(f.cluster.get(key).kind).toBe("found");
});

it("R117: of two nodes that find damage at once, one keeps its replicas running", () => {
  const f = new Fixture();
  for (const name of ["n2", "n3"]) f.cluster.node(name).noteDamage(reason);
  f.serveUntil("both are rebuilt", () => f.replaced.length === 2 && f.isWhole);
});

it("R117: a damaged node that its groups need serves, but counts for no health", () => {
  const f = new Fixture();
  f.cluster.stop("n3");
  f.cluster.node("n2").noteDamage(reason);
  f.serveFor(3_000);
  expect(f.damageOf("n2")).toContain("keeps running until placement has a quorum without it");
  expect(f.cluster.node("n2").ready()).toBe(false);
  expect(f.cluster.model?.shards.get(1)).toMatchObject({ unsound: [2], leader: { nodeId: 1 } });
  f.cluster.start("n3");
  f.serveUntil("it is rebuilt", () => f.replaced.length === 1 && f.isWhole);
});

it("R117: the only copy that can be read is kept", () => {
  const f = new Fixture();
  f.corrupt("n1", 2);
  f.corrupt("n2", 2);
  f.cluster.node("n3").noteDamage(reason);
  f.serveFor(15_000);
  expect(f.replaced).toEqual([]);
  expect(f.nodesOf(2)).toContain(3);
  expect(f.damageOf("n3")).toContain("shard 2 has too few other copies that can be read");
});

it("R117: with a spare node, a shard that has one other whole copy gets its replacement first", () => {
  const f = new Fixture();
  f.addNode();
  expect(f.cluster.admin("config.set", { changes: { max_concurrent_moves: 1 } }).kind).toBe("ok");
  const { engine } = f.cluster.node("n1");
  const open = engine.cursor.bind(engine);
  // Only a snapshot has several ranges in one cursor.
  engine.cursor = (ranges) => {
    const cursor = open(ranges);
    if (ranges.length === 1) return cursor;
    const next: typeof cursor.next = (...page) =>
      void f.cluster.clock.after(1_500, () => cursor.next(...page));
    return { next, close: () => cursor.close() };
  };
  for (const id of [1, 2]) f.cluster.admin("shards.transferLeader", { id, to: "n1" });
  f.cluster.until("n1 leads", () =>
    [1, 2].every((id) => f.cluster.model?.shards.get(id)?.leader?.nodeId === 1),
  );
  for (const id of [1, 2]) f.corrupt("n2", id);
  f.cluster.node("n3").noteDamage(reason);
  f.serveUntil("n3 is released", () => {
    if (f.replaced.length > 0) return true;
    for (const id of [1, 2])
      if (!f.nodesOf(id).includes(4)) expect(f.nodesOf(id).some(isVacancy)).toBe(false);
    return false;
  });
  f.serveUntil("both are rebuilt", () => f.replaced.length === 2 && f.isWhole);
});

it("R117: a store with a copy of a mismatched shard is kept until an operator replaces the node", () => {
  const f = new Fixture();
  for (const name of ["n1", "n2"]) f.alter(name);
  f.scrub();
  const n3 = f.cluster.node("n3");
  n3.noteDamage(reason);
  f.serveFor(10_000);
  expect(f.replaced).toEqual([]);
  expect(f.nodesOf(1)).toContain(3);
  expect(f.damageOf("n3")).toContain("the replicas of shard 1 differ");
  f.cluster.crash("n3");
  f.addNode();
  expect(f.cluster.admin("nodes.delete", { name: "n3", force: true }).kind).toBe("ok");
  f.serveUntil("the cluster is whole", () => f.isWhole);
});

it("R117: a mismatch that the reading of the other copies finds keeps the store", () => {
  const f = new Fixture();
  f.alter("n2");
  f.cluster.node("n3").noteDamage(reason);
  f.serveFor(10_000);
  expect(f.replaced).toEqual([]);
  expect(f.damageOf("n3")).toContain("the replicas of shard 1 differ");
});

it("R117: after a repair has moved a mismatched copy, only a requested scrub releases its store", () => {
  const f = new Fixture();
  f.addNode();
  for (const name of ["n1", "n2"]) f.alter(name);
  f.scrub();
  f.cluster.node("n3").noteDamage(reason);
  f.serveUntil("the replica has moved", () => f.nodesOf(1).includes(4) && !f.nodesOf(1).includes(3));
  f.cluster.admin("config.set", { changes: { scrub_interval_ms: 1_000 } });
  f.serveFor(8_000);
  expect(f.replaced).toEqual([]);
  f.cluster.admin("scrub.start", { shard: 1 });
  f.serveUntil("n3 is released", () => f.replaced.length === 1);
});

it("R117: a further mismatch does not release the store of a copy that a repair has moved", () => {
  const f = new Fixture();
  f.addNode();
  f.alter("n2");
  f.scrub();
  f.cluster.node("n3").noteDamage(reason);
  f.serveUntil("the replica has moved", () => f.nodesOf(1).includes(4) && !f.nodesOf(1).includes(3));
  f.serveFor(2_000);
  f.scrub({ shard: 1 });
  f.serveFor(8_000);
  expect(f.replaced).toEqual([]);
  expect(f.damageOf("n3")).toContain("the replicas of shard 1 differ");
});
