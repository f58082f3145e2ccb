import { expect, it, vi } from "vitest";
import { type KvCommand, noBytes, type ReadRequest, type ReadResult, type WriteResult } from "#proto";
import { ShardCluster, testKeyspace } from "../testing/cluster.ts";
import { testCommand } from "../testing/replica-fixture.ts";

/** Shard 1 has the keys before "m", and shard 2 the others. All rows are in memory at first. */
function fixture() {
  const disks = [1, 2, 3].map(() => ({ missShare: 0, delayMsMax: 1 }));
  const diskOf = (node: number) => disks[node - 1] as (typeof disks)[0];
  const cluster = new ShardCluster({ seed: 1, nodes: 3, coldReads: diskOf });
  cluster.create(1, [1, 2, 3], noBytes, Buffer.from("m"));
  cluster.create(2, [1, 2, 3], Buffer.from("m"), noBytes);
  cluster.until("leaders", () => [1, 2].every((group) => cluster.leaderOf(group) !== undefined));
  cluster.run(300);
  const leader = cluster.leaderOf(1) ?? 0;
  const shardOf = (key: string) => (key < "m" ? 1 : 2);
  let sequence = 0;

  const write = (key: string, part: Partial<KvCommand> = {}) => {
    const done = vi.fn<(kind: WriteResult["kind"]) => void>();
    const attempt = { sequence: ++sequence, deadlineMicros: 2 ** 52 };
    const command = testCommand({ ...part, key: Buffer.from(key), version: 1, attempt });
    cluster.write(cluster.leaderOf(shardOf(key)) ?? 0, shardOf(key), command, ({ result }) =>
      done(result.kind),
    );
    return done;
  };
  const read = (node: number, key: string, part: Partial<ReadRequest> = {}) => {
    const done = vi.fn<(kind: ReadResult["kind"]) => void>();
    const request = {
      shard: shardOf(key),
      version: 1,
      keyspace: testKeyspace,
      key: Buffer.from(key),
      consistency: "linearizable",
      minRevision: 0,
      timeoutMs: 60_000,
    } as const;
    cluster.read(node, { ...request, ...part }, ({ result }) => done(result.kind));
    return done;
  };
  /** Keeps the fetches that `start` causes on a node from ending, until the returned function is called. */
  const stalled = <T>(node: number, start: () => T) => {
    const { fetches } = cluster.node(node).engine;
    const { begin } = fetches;
    const resumes: (() => void)[] = [];
    fetches.begin = () => {
      const fetch = begin();
      const wait = fetch.wait.bind(fetch);
      vi.spyOn(fetch, "wait").mockImplementationOnce((queue, ready) =>
        wait(queue, () => resumes.push(ready)),
      );
      return fetch;
    };
    diskOf(node).missShare = 1;
    const done = start();
    cluster.until("a fetch", () => resumes.length > 0);
    fetches.begin = begin;
    const resume = () => {
      for (const ready of resumes) ready();
      cluster.run(100);
    };
    return { done, resume };
  };
  for (const key of ["a", "b"]) write(key);
  cluster.run(100);
  const remove = (key: string) => write(key, { operation: { kind: "delete" } });
  return { cluster, leader, follower: (leader % 3) + 1, write, remove, read, stalled };
}

it.each(["leader", "follower"] as const)(
  "R101: a postponed entry on the %s delays only the reads of its keys",
  (role) => {
    const f = fixture();
    const node = f[role];
    const { resume } = f.stalled(node, () => f.remove("a"));
    f.remove("z");
    f.cluster.run(100);
    const reads = ["a", "b", "z"].map((key) => f.read(node, key));
    f.cluster.run(3_000);
    expect(reads.map(({ mock }) => mock.lastCall)).toEqual([undefined, ["found"], ["absent"]]);
    expect(f.cluster.leaderOf(1)).toBe(f.leader);
    resume();
    expect(reads[0]).toHaveBeenCalledWith("absent");
    expect(f.cluster.node(node).engine.fetches.reads.blocking).toBe(0);
  },
);

it("R101: a read waits for a write that commits behind a postponed entry", () => {
  const f = fixture();
  const { resume } = f.stalled(f.follower, () => f.remove("a"));
  f.write("c");
  f.cluster.run(100);
  const done = f.read(f.follower, "c");
  f.cluster.run(100);
  resume();
  expect(done).toHaveBeenCalledWith("found");
});

it("R101: a follower that cannot apply stops taking entries, and catches up while the writes continue", () => {
  const f = fixture();
  const writeFor = (ms: number) => {
    for (let spent = 0; spent < ms; spent += 20) {
      f.remove("c");
      f.cluster.run(20);
    }
  };
  const viewOf = (node: number) => f.cluster.host(node).view(1) ?? expect.fail("no replica");
  const { resume } = f.stalled(f.follower, () => f.remove("a"));
  writeFor(1_500);
  const { lastIndex } = viewOf(f.follower);
  writeFor(2_000);
  expect(viewOf(f.follower).lastIndex).toBe(lastIndex);
  expect(viewOf(f.leader).applied).toBeGreaterThan(lastIndex + 90);
  resume();
  writeFor(1_000);
  expect(viewOf(f.leader).applied - viewOf(f.follower).applied).toBeLessThan(10);
});

it("R101: a read whose replica is removed during its fetch does not report the key as absent", () => {
  const f = fixture();
  const { done, resume } = f.stalled(f.follower, () => f.read(f.follower, "a"));
  f.cluster.wait<void>("the removal", (removed) => f.cluster.host(f.follower).destroy(1, removed));
  resume();
  expect(done).toHaveBeenCalledWith("no_replica");
});

it.each([
  { request: { consistency: "stale", maxStalenessMs: 500 }, kind: "too_stale" },
  { request: { timeoutMs: 500 }, kind: "timeout" },
] as const)("R19, R101: a long fetch ends a read with $kind", ({ request, kind }) => {
  const f = fixture();
  const { done, resume } = f.stalled(f.follower, () => f.read(f.follower, "a", request));
  f.cluster.run(600);
  resume();
  expect(done).toHaveBeenCalledWith(kind);
});

it("R101: the target of a transfer takes over after its postponed entries", () => {
  const f = fixture();
  const { resume } = f.stalled(f.follower, () => f.remove("a"));
  f.cluster.host(f.leader).transferLeader(1, f.cluster.host(f.follower).view(1)?.replica ?? 0);
  f.cluster.run(100);
  expect(f.cluster.leaderOf(1)).toBe(f.leader);
  resume();
  expect(f.cluster.leaderOf(1)).toBe(f.follower);
});
