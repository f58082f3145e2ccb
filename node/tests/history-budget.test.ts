import { describe, expect, it, vi } from "vitest";
import type { TxnOp } from "#proto";
import { executeOps } from "#router/routing";
import { storedRecords } from "#shard";
import { TestCluster } from "../testing/cluster.ts";

const names = ["n1", "n2", "n3"];
const dayMs = 86_400_000;
const totalBytes = 4_000_000;
const shareBytes = totalBytes / 4;
const slow = { tags: ["slow"] };

/** Three nodes whose disks hold only rows, versions and `occupied`. The keyspace `quiet` has few changes. */
class Fixture extends TestCluster {
  readonly occupied = new Map<string, number>();
  readonly overrides = new Map<string, object>();

  constructor(options = {}) {
    super(names, { shards: 3, replicas: 3, partition: "hash", historyMs: dayMs }, options);
    this.admin("keyspaces.create", { name: "quiet", shards: 1, history_ms: dayMs });
    for (const name of names) this.shrinkDisk(name);
    // A leader remembers the largest size of each disk.
    this.restart(this.placementLeader);
    this.putMany("quiet", 5, 1);
  }

  get placementLeader() {
    return names.find((name) => this.node(name).placement.leads)!;
  }

  restart(name: string) {
    this.stop(name);
    this.start(name);
    this.shrinkDisk(name);
    this.until("healthy", () => this.isHealthy);
  }

  shrinkDisk(name: string) {
    const { engine, shards } = this.node(name);
    vi.spyOn(engine, "diskSpace").mockImplementation(() => {
      const live = engine.approximateSize({ family: "data", start: new Uint8Array(0) });
      const usedBytes = live.bytes + shards.historyStats.bytes + (this.occupied.get(name) ?? 0);
      return { totalBytes, freeBytes: Math.max(0, totalBytes - usedBytes), ...this.overrides.get(name) };
    });
  }

  execute(keyspace: string, op: TxnOp) {
    const result = this.wait("write", (done) =>
      executeOps(this.any.router, { keyspace, ops: [op], timeoutMs: 5_000 }, done),
    );
    expect(result).not.toHaveProperty("code");
  }

  /** Puts 10 kB at a time, and returns the most history that a node has had meanwhile. */
  putMany(keyspace: string, count: number, keys = 12, pauseMs = 0) {
    let mostBytes = 0;
    for (let i = 0; i < count; i++) {
      this.execute(keyspace, {
        kind: "put",
        key: Buffer.from(`k${i % keys}`),
        value: Buffer.alloc(10_000),
        contentType: "",
      });
      this.clock.advance(pauseMs);
      mostBytes = Math.max(mostBytes, this.historyBytes);
    }
    return mostBytes;
  }

  get historyBytes() {
    return this.any.shards.historyStats.bytes;
  }

  /** The keyspaces whose window is shortened. */
  get shortened() {
    const shards = [...this.model!.shards.values()].filter(
      ({ lead }) => lead?.history?.limitedBy === "budget",
    );
    return [...new Set(shards.map(({ keyspace }) => keyspace?.name))].sort();
  }

  view(keyspace: string) {
    this.clock.advance(2_000);
    return this.node(this.placementLeader).placement.keyspaces.find(({ name }) => name === keyspace)!;
  }

  expectSameReplicas() {
    this.clock.advance(3_000);
    this.until("caught up", () => this.isCaughtUp);
    for (const id of this.model!.shards.keys())
      expect(new Set(names.map((name) => this.node(name).shards.machineOf(id)?.stateHash())).size).toBe(1);
  }
}

it(
  "R77: pruning scans less than a row for each overwrite, and deletes a version within 1.25 windows",
  slow,
  () => {
    const windowMs = 20_000;
    const cluster = new TestCluster(["n1"], {
      shards: 1,
      replicas: 1,
      partition: "range",
      historyMs: windowMs,
    });
    const { engine } = cluster.any;
    const range = { family: "meta", start: Uint8Array.of(0x15), end: Uint8Array.of(0x16) } as const;
    const scan = engine.scan.bind(engine);
    const counts = { overwrites: 0, scanned: 0 };
    engine.scan = (scanned, options) => {
      const page = scan(scanned, options);
      const isOfVersions = scanned.family === "meta" && [0x15, 0x17, 0x18].includes(scanned.start[0]!);
      if (isOfVersions) counts.scanned += page.rows.length / 2;
      return page;
    };
    for (let step = 0; step < 800; step++) {
      if (step === 300) Object.assign(counts, { overwrites: 0, scanned: 0 });
      for (let i = 0; i < 20; i++)
        cluster.write(`k${counts.overwrites++ % 1_000}`, new Uint8Array(128), () => {});
      cluster.clock.advance(windowMs / 100);
      if (step % 7 !== 0) continue;
      const { descriptor, versions } = cluster.any.shards.machineOf(1)!;
      const logged = storedRecords({ scan, get: engine.get.bind(engine) }, descriptor!, versions.log);
      expect(scan(range, { limit: 10_000 }).rows.length / 2 + logged.length).toBeLessThan(1.3 * 2_000);
    }
    expect(counts.scanned / counts.overwrites).toSatisfy((rows: number) => rows > 0 && rows < 1);
  },
);

describe("the budget of key history (R119)", () => {
  it("keeps a busy keyspace within the share of the disk, and a quiet one whole", () => {
    const f = new Fixture();
    expect(f.putMany("default", 180, 12, 500)).toBeLessThanOrEqual(shareBytes);
    expect(f.historyBytes).toBeGreaterThan(shareBytes / 2);
    expect(f.shortened).toEqual(["default"]);
    f.expectSameReplicas();
  });

  it("gives way before writes are rejected", slow, () => {
    const f = new Fixture();
    for (const name of names) f.occupied.set(name, 3_000_000);
    f.clock.advance(35_000);
    expect(f.putMany("default", 200, 12, 300)).toBeLessThan(400_000);
    expect(f.shortened).toEqual(["default"]);
  });

  it("erases nothing for one node's report, a brief shortage, or one that it could not end", slow, () => {
    const f = new Fixture();
    f.putMany("default", 70);
    f.clock.advance(35_000);
    const { historyBytes } = f;
    for (const report of [{ freeBytes: 0 }, { freeBytes: 0, totalBytes: 1_000 }]) {
      f.overrides.set("n2", report);
      f.restart(f.placementLeader);
      f.clock.advance(60_000);
    }
    for (const name of names) f.overrides.set(name, { freeBytes: 0, totalBytes: 1_000 });
    f.clock.advance(20_000);
    for (const name of names) f.overrides.set(name, {});
    f.clock.advance(5_000);
    for (const name of names) f.overrides.set(name, { freeBytes: 0, marginBytes: 500_000 });
    f.clock.advance(60_000);
    expect([f.shortened, f.historyBytes]).toEqual([[], historyBytes]);

    for (const name of names) f.overrides.set(name, name === "n1" ? {} : { freeBytes: 0 });
    f.until("a majority's shortage shortens the history", () => f.historyBytes < historyBytes / 2);
  });

  it("divides the share among the nodes of one disk", slow, () => {
    const f = new Fixture();
    for (const name of names) f.overrides.set(name, { diskId: "same" });
    f.putMany("default", 70);
    f.until("shortened", () => f.historyBytes < shareBytes / 3);
  });

  it(
    "keeps a deletion that exceeds the share while the disks have room, also under a new leader",
    slow,
    () => {
      const f = new Fixture();
      f.putMany("quiet", 120, 120);
      f.clock.advance(5_000);
      for (let i = 0; i < 120; i++) f.execute("quiet", { kind: "delete", key: Buffer.from(`k${i}`) });
      f.clock.advance(5_000);
      f.restart(f.placementLeader);
      f.putMany("default", 30, 12, 2_000);
      expect(f.historyBytes).toBeGreaterThan(1.4 * shareBytes);
      expect(f.shortened).toEqual([]);

      f.setHistory(1_000, "quiet");
      f.clock.advance(10_000);
      f.setHistory(dayMs, "quiet");
      f.putMany("quiet", 110, 1);
      f.until("the exemption has ended with the window", () => f.shortened.includes("quiet"));
    },
  );

  it("keeps such a deletion while a slow undo uses most of the room", slow, () => {
    const f = new Fixture();
    for (const name of names) f.occupied.set(name, 700_000);
    f.putMany("quiet", 120, 120);
    f.clock.advance(35_000);
    for (let i = 0; i < 120; i++) f.execute("quiet", { kind: "delete", key: Buffer.from(`k${i}`) });
    f.clock.advance(5_000);
    f.putMany("quiet", 120, 120, 1_000);
    f.clock.advance(35_000);
    expect(f.shortened).toEqual([]);

    for (const name of names) f.occupied.set(name, 1_300_000);
    f.until("it still gives way before writes are rejected", () => f.shortened.includes("quiet"));
  });
});

describe("the forecast of a window", () => {
  it(
    "warns before anything is shortened, shows the window that is left, and ends with the load",
    slow,
    () => {
      const f = new Fixture();
      f.clock.advance(1_800_000);
      expect(f.view("quiet")).toMatchObject({
        history_expected_ms: dayMs,
        history_bytes: expect.closeTo(40_000, -4),
      });
      f.putMany("default", 40, 12, 30_000);
      expect(f.shortened).toEqual([]);
      const { history_expected_ms: expectedMs = 0, history_problem: problem } = f.view("default");
      expect(problem).toMatch(/exceeds the budget of n\d: raise history_disk_percent/);
      expect(f.view("quiet").history_problem).toBeUndefined();

      const windowsMs = Array.from({ length: 30 }, () => {
        f.putMany("default", 4, 12, 30_000);
        return f.view("default").history_window_ms!;
      });
      expect(f.shortened).toEqual(["default"]);
      expect(Math.min(...windowsMs.slice(15)) / expectedMs).toSatisfy(
        (ratio: number) => ratio > 0.7 && ratio < 1.3,
      );

      f.clock.advance(1_500_000);
      expect(f.view("default")).toMatchObject({
        history_expected_ms: dayMs,
        history_problem: expect.stringContaining("it grows back"),
      });
    },
  );

  it("forgets a burst before the alert fires, although a few writes follow it", slow, () => {
    const f = new Fixture();
    f.putMany("default", 76, 1);
    for (let minute = 0; minute < 28; minute++) {
      f.execute("default", { kind: "put", key: Buffer.from("k0"), value: Buffer.of(1), contentType: "" });
      f.clock.advance(60_000);
    }
    expect(f.view("default")).toMatchObject({ history_expected_ms: dayMs });
  });

  it("names the limit of a shard that is too small to be split", slow, () => {
    const f = new Fixture();
    f.admin("config.set", { changes: { history_keep_bytes: 200_000 } });
    f.putMany("quiet", 15, 12, 1_000);
    expect(f.view("quiet").history_problem).toMatch(
      /history_keep_bytes in shard \d+.*, which is below split_bytes/,
    );
  });

  it("says that history without a budget would fill the disk", slow, () => {
    const f = new Fixture();
    f.admin("config.set", { changes: { history_disk_percent: 0 } });
    f.putMany("default", 30, 2, 1_000);
    expect(f.view("default").history_problem).toMatch(/would fill the disk of n\d: set history_disk_percent/);
  });

  it("names the key that shortens the window of a shard that is never split", slow, () => {
    const f = new Fixture();
    f.admin("config.set", { changes: { history_keep_bytes: 200_000 } });
    f.admin("keyspaces.create", { name: "consul", partition: "range", history_ms: dayMs });
    for (const key of ["a", "j", "l", "z"])
      f.execute("consul", { kind: "put", key: Buffer.from(key), value: Buffer.alloc(9), contentType: "" });
    f.putMany("consul", 15, 1, 1_000);
    expect(f.view("consul").history_problem).toMatch(
      /history_keep_bytes in shard \d+ \(the key "k0" has the most/,
    );
    expect(f.node(f.placementLeader).shards.historyStats.limitedShards).toBe(0);
  });
});
