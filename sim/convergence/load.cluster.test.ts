import { describe, expect, it } from "vitest";
import type { ApiType, NodeId, Settings } from "#proto";
import { busyShare } from "./checks/load.ts";
import { ModelledCluster } from "./model/cluster.ts";
import { type Load, noLoad } from "./model/group.ts";
import type { NodeSpec } from "./model/node.ts";
import { planLoad } from "./plan.ts";
import { runConvergence } from "./run.ts";

/** Reads that take this share of a core, at a rate far below `split_qps`. */
const reads = (cores: number): Load => ({ reads: 200, writes: 0, cost: 100 * cores });
/** Writes that take this share of a core on the leader, and 0.4 of that on each follower. */
const writes = (cores: number): Load => ({ reads: 0, writes: 200, cost: 50 * cores });

const rotated = (nodes: readonly NodeId[], by: number) => nodes.map((_, at) => nodes[(at + by) % 3]!);
const inCopyset = (count: number, nodes = [1, 2, 3]) =>
  Array.from({ length: count }, (_, at) => rotated(nodes, at));
/** Shards 1 to 12 are on n1 to n3, and shards 13 to 24 on n4 to n6. */
const twoCopysets = [...inCopyset(12), ...inCopyset(12, [4, 5, 6])];

class Fixture {
  readonly cluster: ModelledCluster;
  #firstOperation = 0;

  constructor(nodes: number | NodeSpec[], shards: NodeId[][], settings: Partial<Settings> = {}) {
    this.cluster = new ModelledCluster({ nodes, shards, settings, bytesOf: () => 2 ** 20 });
    this.cluster.run(30_000);
    this.forget();
  }

  load(load: Load, ...shards: number[]): void {
    for (const id of shards) {
      this.cluster.group(id).load = load;
      this.cluster.group(id).update();
    }
  }

  forget(): void {
    this.#firstOperation = this.cluster.log.state.counters.operation;
  }

  /** The kinds of the operations that have changed something since `forget`. */
  get changes(): string[] {
    const rows = [...this.cluster.log.state.operations.values()];
    return rows
      .filter(({ id, state }) => id >= this.#firstOperation && state !== "failed")
      .map(({ kind }) => kind);
  }

  get shares(): number[] {
    return [...this.cluster.nodes.keys()].map((node) => busyShare(this.cluster, node));
  }

  get busiestOverMean(): number {
    const { shares } = this;
    return (Math.max(...shares) * shares.length) / shares.reduce((sum, share) => sum + share);
  }

  admin<T>(operation: string, parameters: Record<string, unknown> = {}): T {
    const response = this.cluster.admin(operation, parameters);
    expect(response).toMatchObject({ kind: "ok" });
    return (response as { body: T }).body;
  }

  get nodes(): readonly ApiType<"Node">[] {
    return this.admin<{ items: ApiType<"Node">[] }>("nodes.list").items;
  }

  plan(): ApiType<"Plan"> {
    return this.admin("rebalance", { dry_run: true });
  }

  expectRest(): void {
    this.forget();
    this.cluster.run(600_000);
    expect(this.changes).toEqual([]);
  }
}

describe("load moves to the nodes that have room (R124)", () => {
  it.each([
    { name: "reads", load: reads(12) },
    { name: "writes", load: writes(12) },
  ])("$name of one shard spread over three nodes that join three", ({ load }) => {
    const fixture = new Fixture(3, inCopyset(1));
    fixture.cluster.cpus.isClosedLoop = true;
    fixture.load(load, 1);
    fixture.cluster.run(60_000);
    for (let joined = 0; joined < 3; joined++) fixture.cluster.join();
    fixture.cluster.run(45_000);
    expect(fixture.cluster.shards).toHaveLength(6);
    expect(fixture.busiestOverMean).toBeLessThan(1.1);
    fixture.expectRest();
  });

  it.each([
    { name: "reads", load: reads(2) },
    { name: "writes", load: writes(2) },
  ])("$name leave a saturated copyset in whole shards", ({ load }) => {
    const fixture = new Fixture(6, twoCopysets);
    fixture.cluster.cpus.isClosedLoop = true;
    fixture.load(load, 1, 2, 3, 4, 5, 6);
    fixture.cluster.run(120_000);
    expect(fixture.busiestOverMean).toBeLessThan(1.2);
    for (const { on } of fixture.cluster.shards) expect(["1,2,3", "4,5,6"]).toContain(on.toSorted().join());
    fixture.expectRest();
  });

  it("balancing by count returns no reads to the node at which all clients arrive", () => {
    const fixture = new Fixture(6, twoCopysets);
    fixture.load({ ...reads(0.1), readsAt: 1 }, ...fixture.cluster.shards.map(({ id }) => id));
    fixture.cluster.run(300_000);
    expect(fixture.shares[0]).toBeLessThan(0.8);
    fixture.expectRest();
    fixture.expectRest();
  });

  it("a transfer is preferred to a copy", () => {
    const fixture = new Fixture(6, twoCopysets);
    fixture.load(reads(0.45), 1, 4);
    fixture.cluster.run(60_000);
    expect(Math.max(...fixture.shares)).toBeLessThan(0.5);
    expect(new Set(fixture.changes)).toEqual(new Set(["transfer_leader"]));
  });

  it("a node with a lower quota gets less", () => {
    const fixture = new Fixture([{ capacityCores: 0.25 }, {}, {}], inCopyset(30));
    fixture.load(reads(0.04), ...fixture.cluster.shards.map(({ id }) => id));
    fixture.cluster.run(120_000);
    expect(Math.max(...fixture.shares)).toBeLessThan(0.8);
    fixture.expectRest();
  });

  it("no shard gives up a zone", () => {
    const zones = ["a", "b", "c", "a", "a"].map((zone) => ({ labels: { zone } }));
    const fixture = new Fixture(zones, [
      ...inCopyset(3),
      ...inCopyset(3, [4, 2, 3]),
      ...inCopyset(3, [5, 2, 3]),
    ]);
    fixture.load(writes(0.4), 1, 2, 3, 5, 6, 8);
    fixture.cluster.run(300_000);
    expect(fixture.changes).not.toEqual([]);
    for (const { on } of fixture.cluster.shards) expect(on).toEqual(expect.arrayContaining([2, 3]));
  });

  it("no load moves between the tiers", () => {
    const cold = { labels: { tier: "cold" } };
    const fixture = new Fixture([{}, {}, {}, cold, cold, cold], inCopyset(6));
    fixture.load(reads(0.5), 1, 2, 3, 4, 5, 6);
    fixture.expectRest();
    expect(fixture.nodes[0]?.saturation?.cause).toBe("no_room");
  });

  it("a load that alternates moves a shard only a few times an hour", () => {
    const fixture = new Fixture(3, inCopyset(4));
    fixture.load({ ...reads(0.75), isOneKey: true }, 3);
    // Whichever of n1 and n2 leads shard 4 is overloaded in every second phase.
    fixture.load({ ...reads(0.3), isOneKey: true }, 4);
    for (let phase = 0; phase < 60; phase++) {
      fixture.load({ ...reads(0.65), isOneKey: true }, 1 + (phase % 2));
      fixture.load(noLoad, 2 - (phase % 2));
      fixture.cluster.run(45_000);
    }
    expect(fixture.changes.length).toBeGreaterThan(0);
    expect(fixture.changes.length).toBeLessThan(12);
  });
});

describe("nothing moves for load (R124)", () => {
  it("while every node has spare capacity", () => {
    const fixture = new Fixture(6, twoCopysets);
    fixture.load(reads(0.17), 1, 4, 7, 10);
    fixture.expectRest();
    expect(fixture.nodes[0]).toMatchObject({ cores: expect.closeTo(0.7, 0.8), capacity_cores: 1 });
    expect(fixture.nodes[0]?.saturation).toBeUndefined();
  });

  it("for a burst of some seconds", () => {
    const fixture = new Fixture(6, twoCopysets);
    fixture.load(reads(0.6), 1, 4);
    fixture.cluster.run(8_000);
    fixture.load(noLoad, 1, 4);
    fixture.cluster.run(60_000);
    expect(fixture.changes).toEqual([]);
  });

  const cases: {
    cause: string;
    detail: string;
    settings?: Partial<Settings>;
    setUp(fixture: Fixture): void;
  }[] = [
    {
      cause: "one_key",
      detail: "shard 1 cannot be split, because nearly all of the load is on one key: find the key",
      setUp: (fixture) => fixture.load({ ...writes(3), isOneKey: true }, 1),
    },
    {
      cause: "shared_cores",
      detail: "add cores",
      setUp(fixture) {
        for (const node of fixture.cluster.nodes.values()) node.isContended = true;
        fixture.load(reads(0.5), 1, 4);
      },
    },
    {
      cause: "no_room",
      detail: "add nodes",
      setUp: (fixture) => fixture.load(reads(0.95), 1, 2, 3, 13, 14, 15),
    },
    {
      cause: "no_room",
      detail: "no node can take its load, and n4 shares saturated cores with other processes, n5",
      setUp(fixture) {
        for (const node of fixture.cluster.nodes.values()) node.isContended = node.id > 3;
        fixture.load(reads(0.95), 1, 2, 3);
      },
    },
    {
      cause: "disabled",
      detail: "rebalance_enabled is off",
      settings: { rebalance_enabled: false },
      setUp: (fixture) => fixture.load(reads(0.5), 1, 4),
    },
    {
      cause: "disabled",
      detail: "split_qps keeps shard 1 from being split",
      settings: { split_qps: 10_000_000 },
      setUp: (fixture) => fixture.load(reads(2), 1),
    },
  ];

  it.each(cases)("and the node names the cause: $detail", ({ cause, detail, settings, setUp }) => {
    const fixture = new Fixture(6, twoCopysets, settings);
    setUp(fixture);
    fixture.expectRest();
    expect(fixture.nodes[0]?.saturation).toEqual({ cause, detail: expect.stringContaining(detail) });
    expect(fixture.admin<ApiType<"Cluster">>("cluster.get").nodes.saturated).toBeGreaterThan(0);
  });
});

describe("a split by load must add capacity (R145)", () => {
  const busyWrites: Load = { reads: 0, writes: 20_000 };
  const zones = (...names: string[]) => names.map((zone) => ({ labels: { zone } }));
  const cold = { labels: { tier: "cold" } };

  function loaded(load: Load, ...parameters: ConstructorParameters<typeof Fixture>): Fixture {
    const fixture = new Fixture(...parameters);
    fixture.cluster.cpus.isClosedLoop = true;
    fixture.load(load, 1);
    fixture.cluster.run(120_000);
    return fixture;
  }

  it.each([
    { name: "writes on three nodes", load: busyWrites, nodes: 3 },
    { name: "as many reads as writes", load: { ...busyWrites, reads: 20_000 }, nodes: 3 },
    { name: "reads above split_qps that leave room", load: { reads: 9_000, writes: 0 }, nodes: 3 },
    { name: "reads that one node's own clients make", load: { ...reads(2), readsAt: 1 }, nodes: 3 },
    { name: "writes beside cold nodes", load: busyWrites, nodes: [{}, {}, {}, cold, cold, cold] },
    {
      name: "writes that a zone's only node must apply",
      load: { reads: 0, writes: 5_000 },
      nodes: zones("a", "b", "c", "a", "b"),
    },
  ])("$name split nothing", ({ load, nodes }) => {
    expect(loaded(load, nodes, inCopyset(1)).cluster.shards).toHaveLength(1);
  });

  it("writes split nothing on five nodes with five replicas, and the leader says why", () => {
    const fixture = loaded(busyWrites, 5, [[1, 2, 3, 4, 5]], { replicas: 5 });
    expect(fixture.cluster.shards).toHaveLength(1);
    expect(fixture.nodes[0]?.saturation).toEqual({
      cause: "no_room",
      detail: "every node applies the writes of shard 1, so a split would add no capacity: add nodes",
    });
  });

  it("writes split nothing if the other copyset is as busy", () => {
    const fixture = new Fixture(6, [...inCopyset(1), ...inCopyset(1, [4, 5, 6])]);
    fixture.load(busyWrites, 1, 2);
    fixture.cluster.run(60_000);
    expect(fixture.changes).toEqual([]);
  });

  it("writes split nothing for nodes that share saturated cores", () => {
    const fixture = new Fixture(5, inCopyset(1));
    for (const node of fixture.cluster.nodes.values()) node.isContended = true;
    fixture.load(busyWrites, 1);
    fixture.cluster.run(60_000);
    expect(fixture.changes).toEqual([]);
  });

  it("writes above split_qps spread to idle nodes, and merge under the same load after those leave", {
    tags: ["slow"],
  }, () => {
    const fixture = loaded({ reads: 0, writes: 7_000 }, 6, inCopyset(1));
    expect(Math.min(...fixture.shares)).toBeGreaterThan(0.05);
    fixture.expectRest();
    for (const name of ["n4", "n5", "n6"]) {
      fixture.admin("nodes.decommission", { name });
      fixture.cluster.run(60_000);
    }
    fixture.cluster.run(720_000);
    expect(fixture.cluster.shards).toHaveLength(1);
    fixture.expectRest();
  });

  it("reads that saturate a leader are split, and merge only as far as one leader has room", {
    tags: ["slow"],
  }, () => {
    const fixture = loaded(reads(2.1), 3, inCopyset(1));
    const ids = () => fixture.cluster.shards.map(({ id }) => id);
    expect(ids()).toHaveLength(3);
    expect(fixture.busiestOverMean).toBeLessThan(1.2);
    fixture.load(reads(0.28), ...ids());
    fixture.cluster.run(720_000);
    expect(ids()).toHaveLength(2);
    fixture.expectRest();
    fixture.load(reads(0.2), ...ids());
    fixture.cluster.run(720_000);
    expect(ids()).toHaveLength(1);
  });

  it("parts whose writes saturate three nodes merge, as those of an upgraded cluster do", () => {
    const fixture = loaded(reads(2.1), 3, inCopyset(1));
    fixture.load(busyWrites, ...fixture.cluster.shards.map(({ id }) => id));
    fixture.cluster.run(540_000);
    expect(fixture.cluster.shards).toHaveLength(3);
    fixture.cluster.run(180_000);
    expect(fixture.cluster.shards).toHaveLength(1);
  });
});

describe("splits by load are merged after their load has gone (R124)", () => {
  const hot = reads(1.8);
  const minutes = (count: number) => count * 60_000;
  const start = (settings: Partial<Settings> = {}) =>
    new Fixture(3, inCopyset(3), { merge_empty: true, ...settings });
  const idsOf = ({ cluster }: Fixture) => [...cluster.log.state.shards.keys()];

  /** Loads only the shard that contains this first byte, and the parts into which it is split. */
  function heat(fixture: Fixture, byte: number, forMs: number): void {
    const starts = idsOf(fixture).map((id) => ({ id, start: fixture.cluster.group(id).descriptor.start }));
    const before = starts.filter(({ start }) => Buffer.compare(start, Buffer.of(byte)) <= 0);
    fixture.load(hot, before.sort((a, b) => Buffer.compare(b.start, a.start))[0]!.id);
    fixture.cluster.run(forMs);
    fixture.load(noLoad, ...[...fixture.cluster.groups.keys()].filter((id) => id !== 0));
  }

  /** Gives these shards a load that splits none, and that leaves no leader room for more. */
  function loadFor(fixture: Fixture, shards: number[], forMs: number): void {
    fixture.load(reads(0.65), ...shards);
    fixture.cluster.run(forMs);
    fixture.load(noLoad, ...shards);
  }

  it("a shifting hot range has a bounded number of shards, and leaves none", { tags: ["slow"] }, () => {
    const fixture = start();
    const counts: number[] = [];
    for (let shift = 0; shift < 30; shift++) {
      heat(fixture, (shift * 37) % 256, minutes(2));
      counts.push(idsOf(fixture).length);
    }
    expect(fixture.cluster.log.state.retired.size).toBeGreaterThan(15);
    expect(Math.max(...counts.slice(20))).toBeLessThanOrEqual(Math.max(...counts.slice(0, 20)));
    fixture.cluster.run(minutes(25));
    expect([...fixture.cluster.log.state.shards.values()].map(({ isPinned }) => isPinned)).toEqual([
      true,
      true,
      true,
    ]);
    fixture.expectRest();
  });

  function restartPlacementLeader({ cluster }: Fixture): void {
    const before = cluster.leader!;
    before.kill();
    cluster.until("placement has another leader", () => ![undefined, before].includes(cluster.leader));
    before.start();
  }

  it("also while placement has an election every three minutes", () => {
    const fixture = start();
    heat(fixture, 0, minutes(1));
    expect(idsOf(fixture)).toHaveLength(5);
    for (let term = 0; term < 5; term++) {
      restartPlacementLeader(fixture);
      fixture.cluster.run(minutes(3));
    }
    expect(idsOf(fixture)).toHaveLength(3);
  });

  it("but not in a short pause after an election, nor sooner once the new leader has seen the load", () => {
    const fixture = start();
    heat(fixture, 0, minutes(1));
    const parts = [1, ...idsOf(fixture).filter((id) => id > 3)];
    loadFor(fixture, parts, minutes(11));
    fixture.forget();
    restartPlacementLeader(fixture);
    fixture.cluster.run(minutes(1.5));
    loadFor(fixture, parts, minutes(1));
    fixture.cluster.run(minutes(9));
    expect(fixture.changes).not.toContain("merge");
    fixture.cluster.run(minutes(3));
    expect(idsOf(fixture)).toHaveLength(3);
  });

  it("but a part does not get the quiet time of a larger neighbour that merges with it", () => {
    const fixture = start();
    const { cluster } = fixture;
    heat(fixture, 0, minutes(1));
    const startOf = (id: number) => cluster.group(id).descriptor.start;
    const [middle = 0, last = 0] = idsOf(fixture)
      .filter((id) => id > 3)
      .sort((a, b) => Buffer.compare(startOf(a), startOf(b)));
    cluster.group(last).bytes = 4 * cluster.group(middle).bytes;
    cluster.group(last).update();
    loadFor(fixture, [middle], minutes(8));
    cluster.run(minutes(5));
    expect(idsOf(fixture)).toEqual([1, 2, 3, last]);
    cluster.run(minutes(7));
    expect(idsOf(fixture)).toHaveLength(3);
  });

  it("but not while the load returns every nine minutes", () => {
    const fixture = start();
    heat(fixture, 0, minutes(1));
    const parts = [1, ...idsOf(fixture).filter((id) => id > 3)];
    expect(parts).toHaveLength(3);
    fixture.forget();
    for (let period = 0; period < 3; period++) {
      fixture.cluster.run(minutes(8));
      loadFor(fixture, parts, minutes(1));
    }
    expect(fixture.changes).not.toContain("merge");
    fixture.cluster.run(minutes(12));
    expect(idsOf(fixture)).toHaveLength(3);
  });

  it.each([
    { when: "without merge_empty", settings: { merge_empty: false } },
    { when: "if two parts exceed half of split_bytes", settings: { split_bytes: 2 ** 20 } },
  ])("but not $when", ({ settings }) => {
    const fixture = start(settings);
    heat(fixture, 0, minutes(1));
    fixture.cluster.run(minutes(15));
    expect(idsOf(fixture)).toHaveLength(5);
  });
});

describe("a plan tells the truth about load", () => {
  it("a requested rebalance relieves a saturated copyset, and forecasts each node's CPU", () => {
    const fixture = new Fixture(6, twoCopysets, { rebalance_enabled: false });
    fixture.load(reads(0.48), 1, 2, 3, 4, 5, 6);
    fixture.cluster.run(30_000);
    expect(fixture.admin<ApiType<"Shard">>("shards.get", { id: "1" }).cores).toBeCloseTo(0.48, 1);
    const { reason, distribution = [], plan } = fixture.plan();
    expect(reason).toContain("to take load off saturated nodes");
    expect(distribution.map(({ cores }) => Math.round(cores!.before))).toEqual([1, 1, 1, 0, 0, 0]);
    fixture.admin("rebalance", { plan });
    fixture.cluster.run(60_000);
    for (const [at, share] of fixture.shares.entries()) {
      expect(share).toBeLessThan(0.6);
      expect(Math.abs(distribution[at]!.cores!.after - share)).toBeLessThan(0.1);
    }
  });

  it("an empty plan names a saturation that it cannot relieve", () => {
    const fixture = new Fixture(6, twoCopysets);
    fixture.load({ ...reads(3), isOneKey: true }, 1);
    fixture.cluster.run(60_000);
    expect(fixture.plan().reason).toMatch(
      /^nothing to do: n1 uses \d+ % of a core, and shard 1 cannot be split/,
    );
  });

  it("an empty plan says that placement is already at work", () => {
    const zones = ["a", "a", "b"].map((zone) => ({ labels: { zone } }));
    const fixture = new Fixture(zones, inCopyset(1), { move_bytes_per_s: 2 ** 20 });
    fixture.cluster.group(1).bytes = 2 ** 26;
    fixture.cluster.join({ labels: { zone: "c" } });
    fixture.cluster.until("a move", () => fixture.changes.includes("move_replica"));
    expect(fixture.plan().reason).toContain(
      "nothing to do: placement is already at work, with 1 move or transfer running",
    );
  });
});

it("R124: balancing by count returns no replica to a node that a relief has nearly emptied", () => {
  expect(runConvergence(planLoad(1005)).violation).toBeUndefined();
});

it("R124: shards stop moving back and forth if their readers use one small node", () => {
  expect(runConvergence(planLoad(556_841_292)).violation).toBeUndefined();
});
