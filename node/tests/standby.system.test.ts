// @module-tag slow
import { once } from "node:events";
import { connect } from "node:net";
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from "vitest";
import { type ApiType, noBytes, standbyPositionKey, systemKeyspace } from "#proto";
import { ConsulService, RedisServer } from "#router/compat";
import { HttpServer, parseTokenFile, type TokenRule } from "#router/http";
import type { Failure, StandbyApi } from "#router/routing";
import { nodeValues } from "../server/metrics.ts";
import type { TestCluster } from "../testing/cluster.ts";
import { LeaseCluster } from "../testing/leases.ts";
import { Cluster as RecoverableCluster } from "../testing/recovery.ts";
import { ServedCluster } from "../testing/served-cluster.ts";
import { add, bytes, get, of, TxnCluster } from "../testing/txn-cluster.ts";

type Status = ApiType<"Standby"> | Failure;
const rejected = { kind: "failed", code: "standby", outcome: "not_applied" };

function call(cluster: TestCluster, method: "enter" | "promote", through = cluster.any.services): Status {
  const request = method === "promote" ? { until: 1 } : { serial: 1 };
  return cluster.wait<Status>(method, (done) => through.standby[method](request, 20_000, done));
}

function apply(cluster: TxnCluster, changes: Parameters<StandbyApi["apply"]>[0]): unknown {
  return cluster.wait("apply", (done) => cluster.front.services.standby.apply(changes, 20_000, done));
}

describe("a standby accepts no other write (R82)", () => {
  const cluster = new ServedCluster("range", 1, 1);
  const tokens = parseTokenFile("admin admin\nwrite write") as TokenRule[];
  let url = "";
  const send = (method: string, path: string, body?: object, token = "admin") =>
    cluster.settled(
      fetch(url + path, {
        method,
        headers: { "content-type": "application/json", authorization: `Bearer ${token}` },
        ...(body === undefined ? {} : { body: JSON.stringify(body) }),
      }).then(async (response) => ({ status: response.status, text: await response.text() })),
    );
  let lease = "";
  beforeAll(async () => {
    url = await cluster.listen({ tokens });
    cluster.put("a", "1");
    await send("POST", "/v1/admin/keyspaces", { name: "consul", partition: "range" });
    lease = JSON.parse((await send("POST", "/v1/leases", { ttl: "1h" })).text).id;
    expect(JSON.parse((await send("PUT", "/v1/admin/standby")).text)).toMatchObject({ state: "read_only" });
  });
  afterAll(() => cluster.close());
  const put = (key: string) => ({ put: { key, value: "2" } });

  it.each<[string, string, object?]>([
    ["PUT", "/v1/kv/a", {}],
    ["PUT", "/v1/kv/a?lease=LEASE", {}],
    ["DELETE", "/v1/kv/a"],
    ["POST", "/v1/kv/a?increment=1"],
    ["POST", "/v1/txn", { then: [put("a"), put("z")] }],
    ["POST", "/v1/txn", { then: [{ get: { key: "a" } }], else: [put("a")] }],
    ["DELETE", "/v1/scan?prefix=a"],
    ["DELETE", "/v1/scan?prefix=a&purge=true&cursor=~ypeBEmE"],
    ["POST", "/v1/undo?prefix=a&since=2023-01-01T00:00:00Z"],
    ["POST", "/v1/leases", { ttl: "1h" }],
    ["POST", "/v1/leases/LEASE/renew"],
    ["DELETE", "/v1/leases/LEASE"],
    ["POST", "/v1/admin/keyspaces", { name: "other" }],
    ["DELETE", "/v1/admin/keyspaces/consul"],
  ])("%s %s is rejected", async (method, path, body) => {
    const { status, text } = await send(method, path.replace("LEASE", lease), body);
    const problem = { status: 423, code: "standby", outcome: "not_applied", retryable: false };
    expect([status, JSON.parse(text)]).toMatchObject([423, problem]);
    expect(cluster.values("a", "z")).toEqual(["1", undefined]);
  });

  it("serves reads, read-only transactions, snapshots and the gets of a batch", async () => {
    expect(await send("GET", "/v1/kv/a")).toEqual({ status: 200, text: "1" });
    expect(
      await send("POST", "/v1/txn", { then: [{ get: { key: "a" } }, { get: { key: "z" } }] }),
    ).toMatchObject({ status: 200 });
    expect(await send("POST", "/v1/snapshots", {})).toMatchObject({ status: 201 });
    const { results } = JSON.parse(
      (await send("POST", "/v1/batch", { ops: [put("a"), { get: { key: "a" } }] })).text,
    );
    expect(results).toMatchObject([{ error: { code: "standby" } }, { value: "1" }]);
    expect((await send("GET", "/metrics")).text).toMatch(/^kvorum_standby_lag_seconds 0$/m);
    expect(nodeValues(cluster.any, 0)).toMatchObject({ kvorum_standby: 1, kvorum_standby_loading: 0 });
  });

  it("rejects the writes of Redis and Consul", async () => {
    const { backend, random } = cluster;
    const common = { ...backend, random, version: "0.0.0" };
    const pages = { readiness: () => ({ ready: true, reasons: [] }), localView: () => undefined };
    const http = new HttpServer({ ...common, ...pages, collect: () => [], hosts: [], corsOrigins: [] });
    const redis = new RedisServer({ ...common, unread: http.unread });
    const socket = connect((await redis.listen("127.0.0.1", 0)).port, "127.0.0.1");
    onTestFinished(async () => {
      socket.destroy();
      await cluster.settled(Promise.all([redis.close(), http.close(0)]));
    });
    socket.write("SET a 2\r\nGET a\r\n");
    let replies = "";
    while (!replies.endsWith("1\r\n")) replies += await cluster.settled(once(socket, "data"));
    expect(replies).toBe("-READONLY You can't write against a read only replica.\r\n$1\r\n1\r\n");
    const { port } = await http.listenFor((shared) => new ConsulService(shared), "127.0.0.1", 0);
    for (const path of ["kv/a", "session/create"]) {
      const response = await cluster.settled(fetch(`http://127.0.0.1:${port}/v1/${path}`, { method: "PUT" }));
      expect(response.status).toBe(423);
    }
  });

  it("leaves its routes to administrators, and names bad input", async () => {
    const position = { id: "a", serial: 1, phase: "loading" };
    const changes = (more: object) => ({ revision: 0, position, changes: [{ key: "k", ...more }] });
    for (const path of ["standby/changes", "standby/keyspaces", "promote"])
      expect(await send("POST", `/v1/admin/${path}`, {}, "write")).toMatchObject({ status: 403 });
    expect(await send("PUT", "/v1/admin/standby", {}, "write")).toMatchObject({ status: 403 });
    for (const body of [
      changes({ keyspace: "_system" }),
      changes({ keyspace: "default", key: "" }),
      changes({ keyspace: "default", value: "v", content_type: "a\r\nb: c" }),
      { revision: 0, position: { ...position, phase: "promoted" }, changes: [] },
    ])
      expect(await send("POST", "/v1/admin/standby/changes", body)).toMatchObject({ status: 400 });
  });
});

it("every live process knows the state when a change returns, and a restarted one before any write (R82)", () => {
  const cluster = new TxnCluster("range");
  const known = () => [...cluster.nodes.values(), cluster.front].map(({ routes }) => routes.isStandby);
  expect(call(cluster, "promote")).toMatchObject({ code: "conflict" });
  cluster.clock.advance(5_000);
  for (const name of cluster.nodes.keys())
    cluster.network.setLink(name, "r4", { delayMsMin: 700, delayMsMax: 700 });
  expect(call(cluster, "enter")).toMatchObject({ state: "read_only", serial: 1 });
  expect(known()).toEqual([true, true, true, true]);
  cluster.network.heal();
  for (const name of ["n1", "n2", "n3"]) cluster.crash(name);
  for (const name of ["n1", "n2", "n3"]) cluster.start(name);
  const node = cluster.node("n2");
  cluster.until("the write is rejected", () => {
    const outcome = cluster.put("a", "1", node);
    expect(outcome.kind).toBe("failed");
    return "code" in outcome && outcome.code === "standby";
  });
  cluster.until("healthy", () => cluster.isHealthy);
  expect(call(cluster, "promote", cluster.front.services)).toMatchObject({ state: "primary" });
  expect(known()).toEqual([false, false, false, false]);
  expect(cluster.put("a")).toMatchObject({ kind: "put" });
  expect(call(cluster, "promote")).toMatchObject({ state: "primary", serial: 1 });
});

it("the shards' leaders reject the writes of a router with outdated routes (R82)", () => {
  const cluster = new TxnCluster("range");
  const { routes } = cluster.front;
  routes.applyDelta = () => {};
  routes.applyTable = () => false;
  const outcome = cluster.wait<Status>("enter", (done) =>
    cluster.any.services.standby.enter({}, 3_000, done),
  );
  expect(outcome).toMatchObject({ outcome: "unknown", detail: expect.stringContaining("reached router") });
  const plain = { ...of({ kind: "delete", key: bytes("a") }), mode: "independent" } as const;
  for (const txn of [plain, of(add("a")), of(add("a"), add("z")), of(add("a"), get("z"))])
    expect(cluster.execute(txn)).toMatchObject(rejected);
  expect(cluster.execute(of(get("a"), get("z")))).toMatchObject({ kind: "applied" });
  cluster.settle();
  expect(cluster.values("a", "z")).toEqual([undefined, undefined]);
});

it("a purge erases no version on a standby, also if it continues or has waited for a lock (R82)", () => {
  const cluster = new TxnCluster("range");
  const { router } = cluster.front;
  const range = { start: noBytes, end: noBytes };
  const intent = { keyspace: "default", timeoutMs: 9_000 };
  const versions = (): unknown =>
    cluster.wait("the versions", (done) =>
      router.versions({ ...intent, range, order: "key", rows: "none", limit: 9 }, (page) =>
        done(page.kind === "versions" ? page.versions.length : page),
      ),
    );
  const purge = (): unknown =>
    cluster.wait("the purge", (done) => router.purge({ ...intent, keys: range, from: bytes("a") }, done));
  cluster.setHistory(600_000);
  for (const value of ["1", "2", "3"]) cluster.put("a", value);
  const held: (() => void)[] = [];
  cluster.onStep("finish", (send) => held.push(send));
  cluster.begin(of(add("z"), add("a")), {}, () => {});
  cluster.until("the key is locked", () => held.length > 0);
  const outcomes: unknown[] = [];
  router.purge({ ...intent, keys: range }, (outcome) => outcomes.push(outcome));
  cluster.clock.advance(20);
  expect(outcomes).toEqual([]);
  cluster.any.services.standby.enter({}, 20_000, () => {});
  cluster.until("a standby", () => [...cluster.nodes.values()].every(({ routes }) => routes.isStandby));
  for (const send of held) send();
  cluster.until("the purge has ended", () => outcomes.length > 0);
  const failed = { kind: "failed", detail: expect.stringContaining("is a standby") };
  expect([...outcomes, purge(), versions()]).toMatchObject([failed, failed, 5]);
  call(cluster, "promote");
  expect([purge(), versions()]).toMatchObject([{ kind: "purged" }, 2]);
});

it("a position is advanced once, and not after a promotion (R82)", () => {
  const cluster = new TxnCluster("range");
  const position = { id: "a", serial: 1, phase: "following", archive: "x", time: 5 } as const;
  const first = { revision: 0, position, ops: [add("a", 1, "default"), add("z", 1, "default")] };
  expect(apply(cluster, first)).toMatchObject({ code: "conflict" });
  call(cluster, "enter");
  const { revision } = apply(cluster, first) as { revision: number };
  expect(apply(cluster, first)).toMatchObject({ code: "conflict", outcome: "not_applied" });
  cluster.clock.advance(2_500);
  expect(cluster.any.services.standby.gauges.lagMs).toBeCloseTo(cluster.clock.wallMicros() / 1000, -1);
  let decide = (): void => {};
  cluster.onStep("decide", (send) => {
    decide = send;
  });
  const outcomes: unknown[] = [];
  cluster.front.services.standby.apply({ ...first, revision }, 20_000, (outcome) => outcomes.push(outcome));
  cluster.clock.advance(20);
  expect(call(cluster, "promote")).toMatchObject({ position: { phase: "promoted", time: 5 } });
  decide();
  cluster.until("the follower has its result", () => outcomes.length > 0);
  expect(outcomes).toMatchObject([{ kind: "failed", outcome: "not_applied" }]);
  expect(cluster.values("a", "z")).toEqual(["1", "1"]);
  const gauges = { isStandby: false, isClosed: false, isLoading: false, lagMs: 0 };
  expect(cluster.any.services.standby.gauges).toEqual(gauges);
  const late = { name: "late", standby_serial: 1 };
  expect(cluster.admin("keyspaces.create", late)).toMatchObject({ code: "conflict" });
  expect(cluster.admin("standby.set", { on: true, serial: 1 })).toMatchObject({ code: "conflict" });
});

it("a recovered standby may have lost writes, so it is loading (R82)", () => {
  const cluster = new RecoverableCluster(["n1", "n2", "n3"], { shards: 1, replicas: 3, partition: "hash" });
  const position = { id: "a", serial: 1, phase: "following", archive: "x", time: 5 } as const;
  const advance = (revision: number): unknown =>
    cluster.wait("apply", (done) =>
      cluster.any.services.standby.apply({ revision, position, ops: [] }, 9_000, done),
    );
  const status = () =>
    cluster.wait<Status>("status", (done) => cluster.any.services.standby.status(9_000, done));
  call(cluster, "enter");
  const { revision } = advance(0) as { revision: number };
  for (const name of ["n1", "n2", "n3"]) cluster.stop(name);
  cluster.recover(cluster.plan("n1"), "n1");
  cluster.start("n1");
  cluster.until("the status", () => cluster.nodes.has("n1") && "state" in status());
  expect(status()).toMatchObject({ state: "loading", position: { id: "a", archive: "x" } });
  expect(status()).not.toHaveProperty("position.time");
  expect(call(cluster, "promote")).toMatchObject({ code: "conflict" });
  advance(revision);
  expect(call(cluster, "promote")).toMatchObject({ state: "primary", position: { time: 5 } });

  // A recovery can also lose the position's shard.
  const txn = of({ kind: "delete", key: standbyPositionKey });
  cluster.wait("lost", (done) =>
    cluster.any.router.execute({ keyspace: systemKeyspace, txn, timeoutMs: 9_000 }, done),
  );
  expect(status()).toMatchObject({ state: "primary", revision: 0, position: { phase: "promoted" } });
});

it("a follower's transaction may have more shards than a user's", () => {
  const cluster = new TxnCluster("hash", 270, 1);
  const ops = Array.from({ length: 1_000 }, (_, i) => add(`k${i}`, 1, "default"));
  expect(cluster.execute(of(...ops))).toMatchObject({ code: "request_too_large" });
  call(cluster, "enter");
  const position = { id: "a", serial: 1, phase: "following" } as const;
  expect(apply(cluster, { revision: 0, position, ops })).toEqual({ revision: expect.any(Number) });
});

it("the keys of a lease that ends on a standby are deleted", () => {
  const cluster = new LeaseCluster();
  cluster.attach(cluster.grant(7_000), ["a", "b", "c"]);
  call(cluster, "enter");
  expect(cluster.get("a").kind).toBe("found");
  cluster.until("the keys are gone", () =>
    ["a", "b", "c"].every((key) => cluster.get(key).kind === "absent"),
  );
});
