// @module-tag slow
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { Kvorum } from "#client";
import type { ApiType } from "#proto";
import { nodeValues } from "../server/metrics.ts";
import { TestCluster } from "../testing/cluster.ts";
import { TenantCluster } from "../testing/tenants.ts";
import { add, bytes, of, TxnCluster } from "../testing/txn-cluster.ts";

const value = "v".repeat(1_000);
const put = (key: string) => ({ put: { key, value } });
const remove = (key: string) => ({ delete: { key } });

function viewOf(cluster: TestCluster, name = "default"): ApiType<"Keyspace"> | undefined {
  const { items } = cluster.admin("keyspaces.list").body as { items: ApiType<"Keyspace">[] };
  return items.find((keyspace) => keyspace.name === name);
}

describe("R85: a keyspace at its size limit", () => {
  const cluster = new TenantCluster("range", 1, 1);
  const json = async (request: string, body?: object) =>
    JSON.parse((await cluster.send(request, body, "admin")).text);
  let lease = "";
  let since = "";
  let session = "";
  const sendOnce = (path: string, body: object) => {
    const headers = {
      authorization: "Bearer admin",
      "content-type": "application/json",
      "idempotency-key": "once",
    };
    const init = { method: "POST", headers, body: JSON.stringify(body) };
    return cluster.settled(fetch(cluster.url + path, init).then((response) => response.json()));
  };
  beforeAll(async () => {
    await cluster.open();
    await sendOnce("/v1/txn", { then: [put("y")] });
    cluster.setHistory(3_600_000);
    lease = (await json("POST /v1/leases", { ttl: "1h" })).id;
    await json(`PUT /v1/kv/leased?lease=${lease}`, {});
    await json("POST /v1/batch", { ops: [..."abcdefghxyz"].map(put) });
    since = String(cluster.clock.wallMicros());
    await json("DELETE /v1/kv/h");
    await cluster.send("PUT consul:/v1/kv/tree/a", value + value);
    session = (await json("PUT consul:/v1/session/create", {})).ID;
    for (const name of "abc")
      await cluster.send(`PUT consul:/v1/kv/tree/lock-${name}?acquire=${session}`, "me");
    await json("POST /v1/admin/keyspaces", { name: "other" });
    for (const name of ["default", "consul"]) {
      await json(`PATCH /v1/admin/keyspaces/${name}`, { max_bytes: 1_024 });
      cluster.until(
        "full",
        () => cluster.front.routes.keyspace(name)?.descriptor.sizeLimit?.fullBytes !== undefined,
      );
    }
  });
  afterAll(() => cluster.close());

  it.each<[string, object?]>([
    ["PUT /v1/kv/new", {}],
    ["PUT /v1/kv/new?lease=LEASE", {}],
    ["POST /v1/kv/new?increment=1"],
    ["POST /v1/batch", { ops: [put("new")] }],
    ["POST /v1/txn", { then: [remove("a")], else: [put("new")] }],
    ["POST /v1/ks/other/txn", { then: [put("a"), { put: { keyspace: "default", key: "new", value } }] }],
    ["POST /v1/undo?key=h&type=delete&since=SINCE"],
    ["POST /key", { new: "v" }],
    ["PUT consul:/v1/kv/new", {}],
  ])("rejects %s", async (request, body) => {
    const { status, text } = await cluster.send(
      request.replace("LEASE", lease).replace("SINCE", since),
      body,
    );
    const detail = expect.stringMatching(
      /^keyspace (default|consul) holds about \d{4,5} bytes, and its limit max_bytes is 1024/,
    );
    expect([status, JSON.parse(text)]).toMatchObject([
      507,
      { code: "keyspace_full", outcome: "not_applied", retryable: false, detail },
    ]);
    expect(cluster.values("new", "h", "a")).toEqual([undefined, undefined, value]);
  });

  it("R24: a write that may be a retry is not reported as not applied", async () => {
    const inDoubt = { code: "keyspace_full", outcome: "unknown", attempt_outcome: "not_applied" };
    expect(await sendOnce("/v1/txn", { then: [put("y")] })).toMatchObject(inDoubt);
    expect(await sendOnce("/v1/batch", { ops: [put("z"), { get: { key: "z" } }] })).toMatchObject({
      results: [{ error: inDoubt }, { value }],
    });
    const kv = new Kvorum({ url: cluster.url, token: "admin" });
    const writes = [kv.put("new", 1), kv.put("new", 1, { idempotencyKey: "given" })];
    expect(await cluster.settled(Promise.allSettled(writes))).toMatchObject(
      ["not_applied", "unknown"].map((outcome) => ({ reason: { code: "keyspace_full", outcome } })),
    );
  });

  it("serves the reads and deletes that share a batch or a pipeline with rejected writes", async () => {
    const { results } = await json("POST /v1/batch", { ops: [put("a"), { get: { key: "a" } }, remove("a")] });
    expect(results).toMatchObject([{ error: { code: "keyspace_full" } }, { value }, { deleted: true }]);
    const headers = { authorization: "Bearer admin", "content-type": "application/json", "kvorum-bulk": "1" };
    const body = JSON.stringify({ ops: [put("bb"), remove("b")] });
    const bulk = await cluster.settled(
      fetch(`${cluster.url}/v1/batch`, { method: "POST", headers, body }).then((r) => r.json()),
    );
    expect(bulk).toMatchObject({ results: [{ error: { code: "keyspace_full" } }, { deleted: true }] });
    const replies = await cluster.redis("SET c 1", "APPEND c 1", "DEL c", "MULTI", "INCR n", "EXEC");
    expect(replies.map((line) => line.split(" ")[0])).toEqual([
      "-OOM",
      "-OOM",
      ":1",
      "+OK",
      "+QUEUED",
      "-OOM",
    ]);
  });

  it("R133: each get behind a rejected write of a pipeline reads its own key", async () => {
    // The read window starts at one get.
    await cluster.redis(...Array.from({ length: 20 }, () => "GET absent"));
    const [rejected, ...replies] = await cluster.redis("SET c 1", "GET d", "GET absent", "GET e", "GET e");
    expect(rejected).toMatch(/^-OOM/);
    expect(replies).toEqual(["$1000", value, "$-1", "$1000", value, "$1000", value]);
  });

  it("releases Consul's locks and semaphores, unless that adds much data", async () => {
    const write = async (path: string, body: string) => {
      const { status, text } = await cluster.send(`PUT consul:/v1/kv/tree/${path}`, body);
      return status === 200 ? text : status;
    };
    const entry = async (key: string) => (await json(`GET consul:/v1/kv/tree/${key}`))[0];
    expect(await write(`lock-a?release=${session}`, value + value)).toBe(507);
    expect(await write(`lock-a?release=${session}`, "released")).toBe("true");
    expect(await write(`lock-a?acquire=${session}`, "me")).toBe(507);
    const unlock = { KV: { Verb: "unlock", Key: "tree/lock-b", Session: session } };
    const set = { KV: { Verb: "set", Key: "tree/new" } };
    expect((await cluster.send("PUT consul:/v1/txn", [set, unlock])).status).toBe(507);
    expect((await cluster.send("PUT consul:/v1/txn", [unlock])).status).toBe(200);
    const { ModifyIndex } = await entry("a");
    expect(await write(`a?cas=${ModifyIndex}`, `${value + value}+`)).toBe(507);
    expect(await write(`a?cas=${ModifyIndex}`, value + value.slice(1))).toBe("true");
    expect(await json(`PUT consul:/v1/session/destroy/${session}`)).toBe(true);
    for (const name of "abc") expect(await entry(`lock-${name}`)).not.toHaveProperty("Session");
  });

  it("deletes in every way, and accepts writes once there is room, although history keeps the values", async () => {
    for (const [request, body] of [
      ["POST /v1/txn", { then: [remove("d"), remove("x")] }],
      ["POST /v1/kv/e?touch=true&ttl=1s"],
      [`DELETE /v1/leases/${lease}`],
      ["DELETE /v1/scan?start=f"],
      ["DELETE consul:/v1/kv/tree?recurse"],
      ["PUT /v1/ks/other/kv/a", {}],
    ] as const)
      expect([request, (await cluster.send(request, body)).status]).toEqual([request, 200]);
    cluster.clock.advance(3_000);
    expect(viewOf(cluster)).toMatchObject({ bytes: 0, max_bytes: 1_024, full: false });
    for (const request of ["PUT /v1/kv/new", "PUT consul:/v1/kv/new"])
      expect((await cluster.send(request, {})).status).toBe(200);
    expect(JSON.stringify(cluster.admin("events.list").body)).toMatch(/keyspace_full.*keyspace_has_room/);
  });

  it.each([-1, 1.5, "1GiB", 1_023, 2 ** 53])("rejects the limit %s, and changes nothing", async (max) => {
    const problem = { status: 400, detail: expect.stringContaining("max_bytes") };
    expect(await json("PATCH /v1/admin/keyspaces/default", { max_bytes: max, tier: "auto" })).toMatchObject(
      problem,
    );
    expect(await json("POST /v1/admin/keyspaces", { name: "bad", max_bytes: max })).toMatchObject(problem);
    expect([viewOf(cluster), viewOf(cluster, "bad")]).toMatchObject([
      { max_bytes: 1_024, tier: "warm" },
      undefined,
    ]);
  });
});

it("R85: a limit takes effect within seconds, follows a small deletion, and outlives failures", () => {
  const cluster = new TxnCluster("hash", 2);
  const write = () => cluster.execute(of(add("n")));
  const isFull = (): boolean =>
    cluster.front.routes.keyspace("default")?.descriptor.sizeLimit?.fullBytes !== undefined;
  expect(
    cluster.admin("keyspaces.patch", {
      name: "default",
      max_bytes: 200_500,
      history_ms: 60_000,
      tier: "auto",
    }).body,
  ).toMatchObject({ max_bytes: 200_500, full: false });
  expect(viewOf(cluster)).toMatchObject({ history_ms: 60_000, tier: "auto" });
  cluster.put("large", "v".repeat(200_000));
  cluster.clock.advance(2_000);
  expect(isFull()).toBe(false);
  cluster.put("small", value);
  cluster.until("full", isFull, 2_000);
  const leader = [...cluster.nodes].find(([, node]) => node.placement.leads)?.[0] ?? "";
  expect(nodeValues(cluster.node(leader), 0)).toMatchObject({
    kvorum_keyspace_bytes: { default: viewOf(cluster)?.bytes },
    kvorum_keyspace_max_bytes: { default: 200_500 },
  });

  cluster.crash(leader);
  for (let i = 0; i < 100; i++) {
    cluster.clock.advance(50);
    expect(isFull()).toBe(true);
  }
  expect(cluster.execute(of({ kind: "delete", key: bytes("small") })).kind).toBe("applied");
  cluster.until("room", () => !isFull(), 2_000);
  expect(write().kind).toBe("applied");

  const setLimit = (max: number): void => {
    cluster.admin("keyspaces.patch", { name: "default", max_bytes: max });
    cluster.until("the router has the limit", () => isFull() === max > 0, 2_000);
  };
  setLimit(100_000);
  expect(write()).toMatchObject({ code: "keyspace_full" });
  setLimit(0);
  expect(write().kind).toBe("applied");
  setLimit(100_000);
  // Without placement's quorum, and across restarts, the decision stands.
  for (const name of [...cluster.nodes.keys()]) cluster.crash(name);
  expect(write()).toMatchObject({ code: "keyspace_full" });
  for (const name of ["n1", "n2", "n3"]) cluster.start(name);
  const node = cluster.node("n2");
  expect(cluster.put("k", "v", node)).toMatchObject({ kind: "failed" });
  cluster.until("healthy", () => cluster.isHealthy);
  expect(cluster.put("k", "v", node)).toMatchObject({ code: "keyspace_full" });
});

it("R85: a new keyspace has its limit", () => {
  const cluster = new TestCluster(["n1"], { shards: 1, replicas: 1, partition: "hash" });
  cluster.admin("keyspaces.create", { name: "small", replicas: 1, max_bytes: 4_096 });
  expect(viewOf(cluster, "small")).toMatchObject({ bytes: 0, max_bytes: 4_096, full: false });
});
