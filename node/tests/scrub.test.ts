import { expect, it, onTestFinished, vi } from "vitest";
import { type ApiType, decode, encode, metaTags, noBytes } from "#proto";
import { type Family, StorageError } from "#storage";
import { TestCluster } from "../testing/cluster.ts";

const names = ["n1", "n2", "n3"];
const spec = { shards: 1, replicas: 3, partition: "range" } as const;
const slow = { tags: ["slow"] };

function loaded(): TestCluster {
  const cluster = new TestCluster(names, spec);
  cluster.until("placement has three voters", () => cluster.model?.placement.working.size === 3);
  settle(cluster);
  for (const key of ["a", "z"]) cluster.put(key);
  cluster.until("caught up", () => cluster.isCaughtUp);
  return cluster;
}

function settle(cluster: TestCluster): void {
  const running = () => cluster.admin("operations.list", { state: "running" }).body as { items: unknown[] };
  cluster.until("no operation runs", () => cluster.isHealthy && running().items.length === 0);
}

function change(cluster: TestCluster, operation: string, parameters: Record<string, unknown>): void {
  expect(cluster.admin(operation, parameters)).toMatchObject({ kind: "ok" });
  settle(cluster);
}

const resultOf = (cluster: TestCluster) => cluster.admin("scrub.get").body as ApiType<"Scrub">;
const recordOf = (cluster: TestCluster, id: number) =>
  (cluster.admin("shards.get", { id }).body as ApiType<"Shard">).scrub;
const leaderOf = (cluster: TestCluster) => names.find((name) => cluster.nodes.get(name)?.placement.leads)!;

function scrub(cluster: TestCluster, parameters = {}, meanwhile = (): void => {}): ApiType<"Scrub"> {
  expect(cluster.admin("scrub.start", parameters)).toMatchObject({ status: 202 });
  cluster.until("the scrub ends", () => {
    meanwhile();
    return cluster.model?.state.scrubRun?.state === "done";
  });
  return resultOf(cluster);
}

/** Changes the first row from `start` on, only on n2. */
function alter(
  cluster: TestCluster,
  family: Family,
  start: Uint8Array,
  edit: (value: Uint8Array) => Uint8Array,
) {
  const { engine } = cluster.node("n2");
  const [key, value] = engine.scan({ family, start }, { limit: 1 }).rows;
  const batch = engine.batch();
  batch.put(family, key!, edit(value!));
  engine.write(batch, { sync: true }, () => {});
  return () => engine.get(family, key!);
}

const flipLastBit = (value: Uint8Array) => value.map((byte, at) => byte ^ Number(at === value.length - 1));

it("R106: reports a replica that differs, keeps the evidence, and repairs nothing", () => {
  const cluster = loaded();
  expect(recordOf(cluster, 1)).toEqual({ state: "unchecked", checked_at: null });
  const stored = alter(cluster, "data", noBytes, flipLastBit);
  const altered = stored();
  const { shards, mismatches } = scrub(cluster);
  expect(shards).toMatchObject({ ok: 1, mismatch: 1 });
  const hashes = Object.fromEntries(mismatches[0]!.digests.map(({ node, hash }) => [node, hash]));
  expect(hashes["n1"]).toBe(hashes["n3"]);
  expect(hashes["n2"]).not.toBe(hashes["n1"]);
  cluster.clock.advance(3_000);
  expect(stored()).toEqual(altered);
  cluster.put("a");
  expect(scrub(cluster)).toMatchObject({
    shards: { ok: 2, mismatch: 0 },
    mismatches: [{ ...mismatches[0], resolved: true }],
  });
});

it("R106: a run ends under load, outlives placement's leader, and counts no partial check", slow, () => {
  const cluster = loaded();
  let writes = 0;
  const write = () => cluster.write(`k${writes++ % 50}`, "v", () => {});
  expect(scrub(cluster, {}, write)).toMatchObject({ shards: { ok: 2 }, run: { checked: 2, skipped: 0 } });
  const before = recordOf(cluster, 1);
  const leader = leaderOf(cluster);
  cluster.admin("scrub.start");
  cluster.crash(leader);
  const { run } = scrub(cluster, {}, write);
  expect(run).toMatchObject({ id: 2, checked: 0, skipped: 2 });
  expect(run?.skips).toContainEqual({ shard: 1, reason: `the replica on ${leader} is unavailable` });
  expect(recordOf(cluster, 1)).toEqual(before);
});

it("R106: the records stay true through a split, a merge and a move", slow, () => {
  const cluster = loaded();
  change(cluster, "config.set", { changes: { rebalance_enabled: false } });
  scrub(cluster);
  const first = recordOf(cluster, 1);
  change(cluster, "shards.split", { id: 1, at: "m" });
  expect(recordOf(cluster, 2)).toEqual(first);
  alter(cluster, "data", noBytes, flipLastBit);
  expect(scrub(cluster, { shard: 1 }).run).toMatchObject({ total: 1, checked: 1 });
  change(cluster, "shards.merge", { id: 1, with: 2 });
  const { id } = cluster.shards()[0]!;
  expect(recordOf(cluster, id)).toEqual({ ...first, state: "mismatch" });
  cluster.put("a");
  scrub(cluster);
  const second = recordOf(cluster, id);
  cluster.start("n4");
  cluster.until("n4 is usable", () => cluster.model?.nodes.get(4)?.usable === true);
  change(cluster, "shards.move", { id, from: "n3", to: "n4" });
  expect(recordOf(cluster, id)).toEqual({ ...second, state: "unchecked" });
});

it("R106: checks in the background, and reports the shards that it cannot check as overdue", slow, () => {
  const cluster = loaded();
  change(cluster, "config.set", { changes: { scrub_interval_ms: 2_000 } });
  cluster.until("all are checked", () => resultOf(cluster).shards.ok === 2);
  cluster.stop("n3");
  cluster.until("all are overdue", () => resultOf(cluster).shards.overdue === 2);
  cluster.start("n3");
  cluster.until("none is overdue", () => resultOf(cluster).shards.overdue === 0);
  change(cluster, "config.set", { changes: { scrub_interval_ms: 0 } });
  cluster.clock.advance(6_000);
  expect(resultOf(cluster).shards.oldest_age_ms).toBeGreaterThan(6_000);
});

it("R106: compares placement's rows, but not what builds write differently", slow, () => {
  const cluster = loaded();
  const nodeRows = Uint8Array.of(metaTags.placement, 6);
  const fieldsOf = (value: Uint8Array) => decode(value) as unknown[];
  alter(cluster, "meta", nodeRows, (value) => encode([...fieldsOf(value), null]));
  const routerSessions = Uint8Array.of(metaTags.shardState, 0, 0, 0, 0, 0, 0, 0, 1, 4);
  alter(cluster, "meta", routerSessions, flipLastBit);
  expect(scrub(cluster).shards).toMatchObject({ ok: 2 });
  alter(cluster, "meta", nodeRows, (value) => encode(fieldsOf(value).with(1, "another")));
  expect(scrub(cluster).mismatches).toMatchObject([
    { shard: 0, digests: names.map(() => ({ kind: "nodes" })) },
  ]);
});

it("R106: a node closes the cursors of a cancelled scrub", slow, () => {
  const cluster = loaded();
  const { engine } = cluster.node("n2");
  const close = vi.fn();
  const opened = vi.spyOn(engine, "cursor").mockReturnValue({ next: () => {}, close });
  cluster.admin("scrub.start", { shard: 1 });
  cluster.until("n2 reads", () => opened.mock.calls.length > 0);
  expect(cluster.admin("scrub.start").code).toBe("conflict");
  cluster.admin("scrub.cancel");
  cluster.until("the cursors are closed", () => close.mock.calls.length === opened.mock.calls.length);
  expect(resultOf(cluster).run).toMatchObject({ state: "cancelled", skipped: 1 });
});

it("R117: a replica that a scrub cannot read counts for no health, until a check has read it", () => {
  const cluster = loaded();
  const canStop = (name: string) => cluster.admin("nodes.canStop", { name });
  scrub(cluster);
  const error = new StorageError("read_failed", "I/O error");
  const opened = vi.spyOn(cluster.node("n2").engine, "cursor");
  opened.mockReturnValue({ next: (_rows, _bytes, done) => done(error), close: () => {} });
  const { run } = scrub(cluster, { shard: 1 });
  expect(run?.skips).toEqual([{ shard: 1, reason: "n2 cannot read the replica: I/O error" }]);
  expect(cluster.fatal.size).toBe(0);
  const expectUnhealthy = () => {
    expect(cluster.admin("shards.get", { id: 1 }).body).toMatchObject({
      health: "under_replicated",
      scrub: { state: "unchecked" },
    });
    expect(cluster.admin("cluster.get").body).toMatchObject({ can_lose: { nodes: 0 } });
    expect(JSON.stringify(canStop("n1"))).toContain("a scrub could not read the replica on n2");
  };
  expectUnhealthy();
  expect(canStop("n2").kind).toBe("ok");
  const leader = leaderOf(cluster) === "n3" ? "n3" : "n1";
  cluster.crash(leader);
  cluster.start(leader);
  cluster.until("all replicas work", () => cluster.model?.shards.get(1)?.working.size === 3);
  expectUnhealthy();
  opened.mockRestore();
  change(cluster, "config.set", { changes: { scrub_interval_ms: 5_000 } });
  expect(recordOf(cluster, 1)?.state).toBe("ok");
  expect(canStop("n1").kind).toBe("ok");
});

it("R106: a shard is not ok after a node has died in its check", slow, () => {
  const cluster = loaded();
  scrub(cluster);
  const name = leaderOf(cluster) === "n2" ? "n3" : "n2";
  const opened = vi.spyOn(cluster.node(name).engine, "cursor");
  opened.mockReturnValue({ next: () => {}, close: () => {} });
  cluster.admin("scrub.start", { shard: 1 });
  cluster.until("it reads", () => opened.mock.calls.length > 0);
  cluster.crash(name);
  expect(scrub(cluster, { shard: 1 }).shards).toMatchObject({ ok: 1, unchecked: 1 });
});

it("R106: checks that always fail do not keep the others from their turn", slow, () => {
  const cluster = new TestCluster(["n1"], { shards: 250, replicas: 1, partition: "hash" });
  const { localCheck } = cluster.node("n1").placement;
  const serve = localCheck.serve.bind(localCheck);
  const isFailing = (group: number) => group >= 1 && group <= 240;
  const attempts = new Map<number, number>();
  localCheck.serve = (request, respond) => {
    const { group, step } = request;
    if (step === "prepare") attempts.set(group, (attempts.get(group) ?? 0) + 1);
    if (isFailing(group)) respond({ kind: "failed", reason: "is broken" });
    else serve(request, respond);
  };
  change(cluster, "config.set", { changes: { scrub_interval_ms: 1_000 } });
  const isFair = () => attempts.size === 251 && [...attempts.values()].every((count) => count >= 2);
  cluster.until("every shard has had two turns", isFair, 120_000);
  expect(resultOf(cluster).shards).toMatchObject({ ok: 11, unchecked: 240 });
});

it("R106: each run empties the caches once, however slowly, before it reads", slow, () => {
  const cluster = loaded();
  const { engine } = cluster.node("n2");
  const log: string[] = [];
  // The simulated engines of all three nodes share this object.
  const drop = vi.spyOn(engine.caches, "drop").mockImplementation((done) => {
    cluster.clock.after(8_000, () => {
      log.push("dropped");
      done();
    });
  });
  onTestFinished(() => drop.mockRestore());
  const open = engine.cursor.bind(engine);
  vi.spyOn(engine, "cursor").mockImplementation((ranges) => {
    log.push("read");
    return open(ranges);
  });
  for (let run = 0; run < 2; run++) {
    expect(scrub(cluster).run).toMatchObject({ checked: 2, skipped: 0 });
    expect(log.splice(0).join()).toMatch(/^(dropped,){3}read(,read)*$/);
  }
});

it("an upgrade from a release without scrubs makes nothing overdue", slow, () => {
  const cluster = new TestCluster(["n1"], { ...spec, replicas: 1 }, { supports: 7 });
  expect(cluster.model?.state.scrubs.size).toBe(0);
  cluster.stop("n1");
  cluster.clock.advance(30 * 86_400_000);
  cluster.start("n1");
  cluster.until("the version is raised", () => (cluster.model?.state.cluster?.version ?? 0) >= 8);
  expect(resultOf(cluster).shards).toMatchObject({ unchecked: 2, overdue: 0 });
  expect(cluster.admin("scrub.start", { shard: 9 }).code).toBe("not_found");
});

it("R106: balancing and merging leave mismatched shards in place until a check has passed", slow, () => {
  const cluster = new TestCluster(names, { shards: 4, replicas: 3, partition: "hash" });
  settle(cluster);
  const keys = [..."abcdefghijklmnopqrstuvwxyz"];
  for (const key of keys) cluster.put(key);
  cluster.until("caught up", () => cluster.isCaughtUp);
  const { rows } = cluster.node("n2").engine.scan({ family: "data", start: noBytes }, { limit: 100 });
  for (const key of rows.filter((_, at) => at % 2 === 0)) alter(cluster, "data", key, flipLastBit);
  expect(scrub(cluster).shards.mismatch).toBe(4);
  // Initial shards are pinned, which alone would prevent their merge.
  const { shards } = cluster.model!.state;
  for (const [id, { descriptor }] of shards) shards.set(id, { descriptor });
  change(cluster, "config.set", { changes: { merge_enabled: true } });
  cluster.clock.advance(3_000);
  expect(cluster.shards()).toHaveLength(4);
  const hasMoved = () => cluster.shards().some(({ replicas }) => replicas.some((r) => r.nodeId === 4));
  cluster.start("n4");
  cluster.until("n4 has settled", () => cluster.model?.nodes.get(4)?.settled === true);
  cluster.clock.advance(3_000);
  expect(hasMoved()).toBe(false);
  for (const key of keys) cluster.put(key);
  scrub(cluster);
  cluster.until("a replica moves", hasMoved);
});

it("R106: the result lists the requested shard, however many others are mismatched", slow, () => {
  const cluster = loaded();
  alter(cluster, "data", noBytes, flipLastBit);
  scrub(cluster, { shard: 1 });
  const { scrubs } = cluster.model!.state;
  for (let id = -100; id < 0; id++) scrubs.set(id, { ...scrubs.get(1)!, id });
  expect(resultOf(cluster).mismatches.map(({ shard }) => shard)).toContain(1);
});
