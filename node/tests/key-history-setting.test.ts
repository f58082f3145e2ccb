// @module-tag slow
import { describe, expect, it, vi } from "vitest";
import { executeOps, Router } from "#router/routing";
import { silentLogger } from "#runtime";
import { storedRecords } from "#shard";
import { TestCluster } from "../testing/cluster.ts";
import { add, of, TxnCluster } from "../testing/txn-cluster.ts";

const names = ["n1", "n2", "n3"];
const spec = { shards: 4, replicas: 3, partition: "hash" } as const;
const hourMs = 3_600_000;

/** The replicas of the first keyspace on every node. */
function replicasOf(cluster: TestCluster) {
  return [...cluster.nodes.values()].flatMap(({ host, shards }) =>
    host.groups().flatMap((group) => shards.machineOf(group) ?? []),
  );
}

function leadersOf(cluster: TestCluster) {
  return replicasOf(cluster).filter(({ leadership }) => leadership.isLeader);
}

function rowsWithTag(cluster: TestCluster, tag: number): number {
  const range = { family: "meta", start: Uint8Array.of(tag), end: Uint8Array.of(tag + 1) } as const;
  return cluster.any.engine.scan(range, { limit: 100_000 }).rows.length / 2;
}

/** The keyed and the logged versions that one node stores. */
function storedVersions(cluster: TestCluster): number {
  const { host, shards, engine } = cluster.any;
  const logged = host.groups().flatMap((group) => {
    const machine = shards.machineOf(group);
    return machine?.descriptor ? storedRecords(engine, machine.descriptor, machine.versions.log) : [];
  });
  return rowsWithTag(cluster, 0x15) + logged.length;
}

describe("the key history of a keyspace (R77)", () => {
  it("is on in every shard when the response arrives, ages out while idle, and is deleted when it is off", () => {
    const cluster = new TestCluster(names, spec);
    const patched = cluster.admin("keyspaces.patch", { name: "default", history_ms: 4_000, tier: "auto" });
    expect(patched.body).toMatchObject({ history_ms: 4_000, tier: "auto" });
    expect(leadersOf(cluster).map(({ versions }) => versions.isActive)).toEqual([true, true, true, true]);
    for (let i = 0; i < 20; i++) cluster.put(`k${i}`);
    cluster.clock.advance(3_000);
    expect(storedVersions(cluster)).toBe(20);
    cluster.until("the versions have aged out", () => storedVersions(cluster) === 0, 4_000);

    cluster.setHistory(hourMs);
    for (let i = 0; i < 20; i++) cluster.put(`k${i}`);
    cluster.setHistory(0);
    cluster.until("the versions are deleted", () => storedVersions(cluster) === 0, 1_000);
    cluster.clock.advance(1_000);
    const clocks = (): number[] => replicasOf(cluster).map(({ clockMicros }) => clockMicros);
    const before = clocks();
    cluster.clock.advance(5_000);
    expect(clocks()).toEqual(before);
  });

  it("starts with a new cluster or keyspace, follows history_keep_bytes, and goes with the keyspace", () => {
    const cluster = new TestCluster(["n1"], { ...spec, shards: 1, replicas: 1, historyMs: hourMs });
    cluster.put("first");
    expect(storedVersions(cluster)).toBe(1);
    cluster.admin("config.set", { changes: { history_keep_bytes: 65_536 } });
    for (let i = 0; i < 100; i++) cluster.put("large", new Uint8Array(4_000));
    cluster.until("the oldest versions are deleted", () => storedVersions(cluster) <= 17);
    expect(storedVersions(cluster)).toBeGreaterThan(9);
    cluster.setHistory(0);

    const created = cluster.admin("keyspaces.create", { name: "other", history_ms: hourMs });
    expect(created.body).toMatchObject({ history_ms: hourMs });
    expect(leadersOf(cluster).filter(({ versions }) => versions.isActive)).toHaveLength(1);
    const put = { kind: "put", key: Buffer.from("k"), value: Buffer.from("v"), contentType: "" } as const;
    cluster.wait("put", (done) =>
      executeOps(cluster.any.router, { keyspace: "other", ops: [put], timeoutMs: 5_000 }, done),
    );
    expect(storedVersions(cluster)).toBe(1);
    cluster.admin("keyspaces.delete", { name: "other" });
    const tags = [0x15, 0x17, 0x18];
    cluster.until("the versions are deleted", () => tags.every((tag) => rowsWithTag(cluster, tag) === 0));
  });

  it("names the shards that have not applied it, and reaches them later", () => {
    const cluster = new TestCluster(names, spec);
    cluster.admin("keyspaces.create", { name: "single", shards: 3, replicas: 1 });
    const away = names.find((name) => !cluster.node(name).placement.leads) ?? "";
    cluster.crash(away);
    expect(cluster.admin("keyspaces.patch", { name: "single", history_ms: hourMs })).toMatchObject({
      code: "timeout",
      detail: expect.stringMatching(/these shards have not applied it yet: \d+$/),
    });
    cluster.start(away);
    cluster.setHistory(hourMs, "single");
    expect(leadersOf(cluster).filter(({ versions }) => versions.isActive)).toHaveLength(3);
  });

  it("R75: gives a commit time to the transaction of a router that has yet to learn the cluster version", () => {
    const cluster = new TxnCluster();
    cluster.setHistory(hourMs);
    const starts = (): number[] => leadersOf(cluster).map(({ versions }) => versions.sinceMicros);
    const before = starts();
    const { clock, random, front } = cluster;
    const parts = { clock, random, logger: silentLogger, rpc: front.rpc, cache: front.routes };
    const late = new Router({ ...parts, lastSeenMs: () => undefined });
    const intent = { keyspace: "default", txn: of(add("a"), add("z")), timeoutMs: 5_000 };
    expect(cluster.wait("the transaction", (done) => late.execute(intent, done))).toMatchObject({
      kind: "applied",
    });
    cluster.settle();
    expect(cluster.values("a", "z")).toEqual(["1", "1"]);
    expect(starts()).toEqual(before);
  });

  it("R36: accepts a small delete, a purge and a shorter history on a low disk", () => {
    const cluster = new TestCluster(["n1"], { ...spec, shards: 1, replicas: 1, historyMs: hourMs });
    for (const key of ["a", "b"]) cluster.put(key);
    const { engine, router } = cluster.any;
    vi.spyOn(engine, "diskSpace").mockReturnValue({ freeBytes: 2 ** 25, totalBytes: 2 ** 30 });
    cluster.clock.advance(5_000);
    expect(cluster.put("c")).toMatchObject({ code: "storage_full" });
    const [key, target] = [Buffer.from("a"), { keyspace: "default", timeoutMs: 5_000 }];
    const ops = [{ kind: "delete", key }] as const;
    expect(cluster.wait("delete", (done) => executeOps(router, { ...target, ops }, done))).toMatchObject({
      deleted: true,
    });
    expect(storedVersions(cluster)).toBe(3);
    cluster.wait("purge", (done) => router.purge({ ...target, keys: key }, done));
    expect(storedVersions(cluster)).toBe(1);
    cluster.setHistory(0);
    cluster.until("the versions are deleted", () => storedVersions(cluster) === 0);
  });

  it("without a budget, isolates a key whose versions exceed split_bytes, and then splits no more", () => {
    const cluster = new TestCluster(["n1"], {
      shards: 1,
      replicas: 1,
      partition: "range",
      historyMs: hourMs,
    });
    for (const key of ["a", "b", "y", "z"]) cluster.put(key);
    for (let i = 0; i < 50; i++) cluster.put("hot", new Uint8Array(4_000));
    expect(cluster.any.shards.historyStats).toMatchObject({
      bytes: expect.toSatisfy((n: number) => n > 190_000),
    });
    cluster.admin("config.set", { changes: { split_bytes: 65_536, history_disk_percent: 0 } });
    cluster.clock.advance(20_000);
    expect(cluster.shards().map(({ start }) => Buffer.from(start).toString())).toEqual(["", "hot", "y"]);
    const states = [...(cluster.model?.state.operations.values() ?? [])].map(({ state }) => state);
    expect(states).toEqual(["done", "done"]);
  });

  it("needs a duration within its bounds", () => {
    const cluster = new TestCluster(["n1"], { ...spec, shards: 1, replicas: 1 });
    const patch = (history_ms: number) => cluster.admin("keyspaces.patch", { name: "default", history_ms });
    expect(patch(0)).toMatchObject({ kind: "ok", body: { history_ms: 0 } });
    for (const ms of [-1, 999, 366 * 24 * hourMs]) expect(patch(ms).code).toBe("bad_parameter");
  });
});
