import { once } from "node:events";
import { connect } from "node:net";
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from "vitest";
import { channelProtocol, encodeFrames, multiplexType } from "#client/shared";
import { type ApiType, closedText, noBytes } from "#proto";
import { TestCluster } from "../testing/cluster.ts";
import { type Ports, TokenCluster } from "../testing/token-cluster.ts";
import { add, bytes, of, TxnCluster } from "../testing/txn-cluster.ts";

const rebuild = { "kvorum-rebuild": "1" };
const unrestored = `kvorum_${"a".repeat(64)}`;
const retryable = { status: 503, body: { code: "unavailable", retryable: true } };
const hourMicros = 3_600_000_000;

async function started(isClosed: boolean): Promise<TokenCluster> {
  const cluster = new TokenCluster("hash", 4, 1, isClosed ? { isClosed, seed: 12 } : {});
  onTestFinished(() => cluster.close());
  await cluster.listenAll();
  return cluster;
}

describe("R95: a cluster that is founded closed", () => {
  const cluster = new TokenCluster("hash", 4, 1, { isClosed: true });
  let ports: Ports;
  beforeAll(async () => {
    ports = await cluster.listenAll();
  });
  afterAll(() => cluster.close());
  const fetched = (url: string, init: RequestInit = {}, token = "root") =>
    cluster.settled(
      fetch(url, { ...init, headers: { authorization: `Bearer ${token}`, ...init.headers } }).then(
        async (response) => ({ status: response.status, text: await response.text() }),
      ),
    );

  it.each<[string, object?]>([
    ["GET /v1/kv/a"],
    ["PUT /v1/kv/a", {}],
    ["GET /v1/ks/later/kv/a"],
    ["GET /v1/scan?prefix="],
    ["GET /v1/count?prefix="],
    ["GET /v1/watch?prefix="],
    ["GET /v1/backup"],
    ["POST /v1/txn", { then: [{ get: { key: "a" } }] }],
    ["POST /v1/batch", { ops: [{ get: { key: "a" } }] }],
    ["POST /v1/leases", { ttl: "1h" }],
    ["POST /v1/leases/3f6c1b9e-7a42-d0c5-91e8-5b2a6f04c7d3/renew"],
    ["POST /v1/snapshots", {}],
  ])("rejects %s with a retryable error, whether or not it knows the stored token", async (line, body) => {
    expect(await cluster.send("root", line, body)).toMatchObject(retryable);
    expect(await cluster.send(unrestored, line, body)).toMatchObject(retryable);
  });

  it("rejects the fast path and Consul", async () => {
    const closed = (status: number) => ({ status, text: expect.stringContaining(closedText) });
    for (const token of ["root", unrestored]) {
      expect(await fetched(`${ports.http}/v1/kv/a`, {}, token)).toEqual(closed(503));
      expect(await fetched(`${ports.consul}/v1/kv/a`, {}, token)).toEqual(closed(500));
      expect(await fetched(`${ports.consul}/v1/session/create`, { method: "PUT" }, token)).toEqual(
        closed(500),
      );
    }
  });

  it("rejects each request of a multiplexed one", async () => {
    const headers = { "content-type": multiplexType };
    const body = encodeFrames([{ head: "GET /v1/kv/a", body: "" }]);
    const { text } = await fetched(`${ports.http}/v1/multiplex`, { method: "POST", headers, body });
    expect(text).toContain("0 503");
    expect(text).toContain(closedText);
  });

  it("rejects a watch on a channel", async () => {
    const socket = connect(Number(new URL(ports.http).port), "127.0.0.1");
    onTestFinished(() => void socket.destroy());
    const fields = `Connection: Upgrade\r\nUpgrade: ${channelProtocol}\r\nAuthorization: Bearer root`;
    socket.write(`GET /v1/watch HTTP/1.1\r\nHost: localhost\r\n${fields}\r\n\r\n`);
    expect(String(await cluster.settled(once(socket, "data")))).toContain(" 101 ");
    socket.write(encodeFrames([{ head: "1 GET /v1/watch?prefix=", body: "" }]));
    expect(String(await cluster.settled(once(socket, "data")))).toContain(closedText);
  });

  it("rejects Redis", async () => {
    const socket = connect(ports.redis, "127.0.0.1");
    onTestFinished(() => void socket.destroy());
    const reply = async (command: string): Promise<string> => {
      socket.write(`${command}\r\n`);
      return String(await cluster.settled(once(socket, "data")));
    };
    expect(await reply(`AUTH ${unrestored}`)).toMatch(/^-CLUSTERDOWN this cluster is closed/);
    expect(await reply("AUTH root")).toBe("+OK\r\n");
    for (const command of ["GET a", "SET a 1", "SCAN 0", "WATCH a"])
      expect(await reply(command)).toMatch(/^-CLUSTERDOWN this cluster is closed/);
  });

  it("is ready, says that it is closed, and still rejects a wrong file token", async () => {
    for (const node of cluster.nodes.values())
      expect([node.ready(), node.services.standby.gauges.isClosed]).toEqual([true, true]);
    expect((await cluster.send("root", "GET /v1/admin/cluster")).body).toMatchObject({ closed: true });
    expect((await cluster.send("wrong", "GET /v1/kv/a")).status).toBe(401);
  });

  it("serves only an administrator's rebuild, and cannot become a standby", async () => {
    const writer = await cluster.create("writer", [{ role: "write" }]);
    expect(await cluster.send(writer, "PUT /v1/kv/a", 1, rebuild)).toMatchObject(retryable);
    expect((await cluster.send("root", "PUT /v1/kv/a", 1, rebuild)).status).toBe(200);
    expect((await cluster.send("root", "DELETE /v1/scan?prefix=b", undefined, rebuild)).status).toBe(200);
    expect((await cluster.send("root", "PUT /v1/admin/standby", {})).status).toBe(409);
    expect((await cluster.send(writer, "POST /v1/admin/open", {})).status).toBe(403);
  });

  it("opens without a source, and then rejects a rebuild's requests and unknown tokens", async () => {
    expect((await cluster.send("root", "POST /v1/admin/open", {})).body).toEqual({ closed: false });
    expect([...cluster.nodes.values()].some(({ routes }) => routes.isClusterClosed)).toBe(false);
    expect((await cluster.send("root", "GET /v1/kv/a")).text).toBe("1");
    expect((await cluster.send("root", "PUT /v1/kv/a", 2, rebuild)).status).toBe(409);
    expect((await cluster.send(unrestored, "GET /v1/kv/a")).status).toBe(401);
  });
});

it("R95: founders agree on --start-closed, which a restart does not apply again", { tags: ["slow"] }, () => {
  const cluster = new TestCluster([]);
  const founding = { expect: 3, shards: 1, replicas: 3, partition: "hash", isClosed: true } as const;
  const names = ["n1", "n2", "n3"];
  for (const name of names) cluster.start(name, { founding });
  const allAre = (isClosed: boolean) => () =>
    cluster.nodes.size === 3 &&
    [...cluster.nodes.values()].every((node) => node.ready() && node.routes.isClusterClosed === isClosed);
  cluster.until("the cluster is closed", allAre(true));
  cluster.until("it opens", () => cluster.admin("cluster.open", {}).kind === "ok");
  for (const name of names) cluster.crash(name);
  for (const name of names) cluster.start(name, { founding });
  cluster.until("the cluster is open", allAre(false));
});

it("R95: only the rebuild that has begun can finish, and a finished one cannot begin again", async () => {
  const cluster = await started(false);
  const post = async (path: string, body: object) =>
    (await cluster.send("root", `POST /v1/admin/${path}?timeout=30s`, body)).status;
  expect(await post("close", { source: "a" })).toBe(200);
  expect(await cluster.send("root", "GET /v1/kv/a")).toMatchObject(retryable);
  expect([await post("close", { source: "a" }), await post("close", { source: "b" })]).toEqual([200, 409]);
  expect(await post("close", { source: "b", replaces: "a" })).toBe(200);
  expect([await post("open", {}), await post("open", { source: "a" })]).toEqual([409, 409]);
  const revision = cluster.clock.wallMicros() + hourMicros;
  expect([await post("open", { source: "b", revision }), await post("open", { source: "b" })]).toEqual([
    200, 200,
  ]);
  expect(cluster.front.routes.keyspace("default")?.descriptor.recoveredMicros).toBe(revision);
  expect([await post("close", { source: "b" }), await post("close", { source: "c", replaces: "b" })]).toEqual(
    [409, 409],
  );
  expect((await cluster.send("root", "GET /v1/kv/a")).status).toBe(404);
});

describe("R95: an operation that was admitted before the cluster", () => {
  const range = { start: bytes("a"), end: bytes("b") };
  const intent = { keyspace: "default", range, timeoutMs: 9_000 };
  const closed = { kind: "failed", code: "unavailable", detail: closedText, outcome: "not_applied" };
  const change = (cluster: TxnCluster, operation: "close" | "open"): void =>
    expect(cluster.admin(`cluster.${operation}`, { source: "a" })).toMatchObject({ kind: "ok" });

  /** Runs a range delete, and changes the state before its first write. */
  function deleteAcross(cluster: TxnCluster, operation: "close" | "open"): unknown {
    const held: (() => void)[] = [];
    const outcomes: unknown[] = [];
    const more = {
      isRebuild: operation === "open",
      whenPermitted: (resume: () => void) => held.push(resume),
    };
    cluster.front.router.deleteRange({ ...intent, ...more }, (outcome) => outcomes.push(outcome));
    cluster.until("the delete waits", () => held.length > 0);
    change(cluster, operation);
    held[0]?.();
    cluster.until("the delete has ended", () => outcomes.length > 0);
    return outcomes[0];
  }

  it.each(["hash", "range"] as const)("was closed or opened deletes no %s-partitioned key", (partition) => {
    const cluster = new TxnCluster(partition);
    cluster.put("a", "1");
    expect(deleteAcross(cluster, "close")).toMatchObject(closed);
    expect(deleteAcross(cluster, "open")).toMatchObject({ code: "conflict", outcome: "not_applied" });
    expect(cluster.values("a")).toEqual(["1"]);
  });

  it("was closed reverts no key, and purges no version", { tags: ["slow"] }, () => {
    const cluster = new TxnCluster("range");
    const { router, services } = cluster.front;
    cluster.setHistory(600_000);
    cluster.clock.advance(1_000);
    const undo = { ...intent, sinceMicros: cluster.clock.wallMicros(), isDryRun: false };
    cluster.put("a", "1");
    const versions = router.versions;
    const held: (() => void)[] = [];
    router.versions = (...request) => held.push(() => router.versions(...request));
    const outcomes: unknown[] = [];
    services.undo(undo, (outcome) => outcomes.push(outcome));
    router.versions = versions;
    change(cluster, "close");
    held[0]?.();
    router.purge({ ...intent, keys: { start: noBytes, end: noBytes } }, (outcome) => outcomes.push(outcome));
    cluster.until("both have ended", () => outcomes.length === 2);
    expect(outcomes).toMatchObject([closed, closed]);
    expect(cluster.values("a")).toEqual(["1"]);
  });
});

describe("R95: the shards' leaders", () => {
  const ops = ["a", "z"].map((key) => ({ put: { key, value: "late" } }));
  const writes: readonly [line: string, body?: unknown, headers?: object][] = [
    ["DELETE /v1/scan?prefix=a&"],
    ["PUT /v1/kv/a?", "late"],
    ["POST /v1/txn?", { then: ops.slice(0, 1) }],
    ["POST /v1/txn?", { then: ops }],
    ["POST /v1/batch?", { ops }],
    ["POST /v1/batch?", { ops }, { "kvorum-bulk": "1" }],
    ["POST /v1/batch?groups=2&", { ops }],
  ];

  /** Sends every kind of write through the stateless router, and returns the responses' bodies. */
  async function writeAll(cluster: TokenCluster, headers: object): Promise<string[]> {
    const texts = [];
    for (const [line, body, more] of writes)
      texts.push((await cluster.send("root", `${line}timeout=300ms`, body, { ...headers, ...more })).text);
    return texts;
  }

  /** Changes the state while the router is cut off, so that placement does not wait for the router. */
  function changeUnnoticed(cluster: TokenCluster, operation: "close" | "open"): void {
    cluster.front.routes.applyDelta = () => {};
    cluster.front.routes.applyTable = () => false;
    cluster.cutOffRouter();
    cluster.until(operation, () => cluster.admin(`cluster.${operation}`, { source: "a" }).kind === "ok");
    cluster.network.heal();
  }

  it("reject the clients of a router that has missed the closing", { tags: ["slow"] }, async () => {
    const cluster = await started(false);
    cluster.put("a", "1");
    changeUnnoticed(cluster, "close");
    for (const text of await writeAll(cluster, {})) expect(text).toContain('"code":"unavailable"');
    expect(cluster.values("a", "z")).toEqual(["1", undefined]);
  });

  it("reject the rebuild of a router that has missed the opening", { tags: ["slow"] }, async () => {
    const cluster = await started(true);
    cluster.admin("cluster.close", { source: "a" });
    for (const text of await writeAll(cluster, rebuild)) expect(text).not.toContain('"code"');
    changeUnnoticed(cluster, "open");
    for (const key of ["a", "z"]) cluster.put(key, "1");
    for (const text of await writeAll(cluster, rebuild)) expect(text).toContain('"code":"unavailable"');
    expect(cluster.values("a", "z")).toEqual(["1", "1"]);
  });

  it("reject a write that has waited for a lock since before the closing", { tags: ["slow"] }, () => {
    const cluster = new TxnCluster("range");
    const nodes = [...cluster.nodes.values()];
    const finishes: (() => void)[] = [];
    const outcomes: unknown[] = [];
    for (const { shards } of nodes) shards.locking.settler.close();
    cluster.onStep("finish", (send) => finishes.push(send));
    cluster.begin(of(add("a"), add("z")), {}, () => {});
    cluster.until("the transaction is decided", () => finishes.length > 0);
    cluster.begin(of(add("z")), { timeoutMs: 9_000 }, (outcome) => outcomes.push(outcome));
    cluster.until("the write waits", () => nodes.some(({ shards }) => shards.lockStats.waits > 0));
    expect(cluster.admin("cluster.close", { source: "a" })).toMatchObject({ kind: "ok" });
    finishes[0]?.();
    cluster.until("the write has ended", () => outcomes.length > 0);
    expect(outcomes).toMatchObject([{ code: "unavailable", outcome: "not_applied" }]);
    expect(cluster.values("a", "z")).toEqual(["1", "1"]);
  });
});

it("R95: a floor raises the revisions of every shard, by at most a day", { tags: ["slow"] }, async () => {
  const cluster = await started(false);
  const revision = cluster.clock.wallMicros() + hourMicros;
  const raise = async (to: number, token = "root") =>
    (await cluster.send(token, "POST /v1/admin/floor", { keyspace: "default", revision: to })).status;
  expect(await raise(revision, await cluster.create("writer", [{ role: "write" }]))).toBe(403);
  expect([await raise(revision + 24 * hourMicros), await raise(revision)]).toEqual([400, 200]);
  for (let i = 0; i < 24; i++) {
    const { body } = await cluster.send<{ revision: number }>("root", `PUT /v1/kv/k${i}`, 1);
    expect(body.revision).toBeGreaterThan(revision);
    expect(body.revision).toBeLessThan(revision + hourMicros);
  }
});

it("R95: exported tokens work after an import, which spares the cluster's own", {
  tags: ["slow"],
}, async () => {
  const [source, target] = [await started(false), await started(true)];
  const replaced = await source.create("app", [{ role: "write", prefix: "a" }], {
    ttl: "1h",
    bytes_per_s: 9e6,
  });
  const { secret } = (await source.send("root", "POST /v1/admin/tokens/app/rotate", { overlap: "1h" })).body;
  const reader = await source.create("reader", [{ role: "read" }]);
  const shadowed = await source.create("own", [{ role: "admin" }]);
  await source.create("revoked", [{ role: "read" }]);
  const own = await target.create("own", [{ role: "read" }]);
  expect((await source.send(reader, "GET /v1/admin/hashes")).status).toBe(403);
  const { body } = await source.send<ApiType<"TokenHashes">>("root", "GET /v1/admin/hashes");
  const imported = (tokens: typeof body.tokens) => target.send("root", "PUT /v1/admin/hashes", { tokens });
  expect((await imported([...body.tokens, ...body.tokens])).status).toBe(400);
  expect((await imported(body.tokens)).body).toEqual({ imported: 3, skipped: ["own"], unconfirmed: [] });
  await imported(body.tokens.slice(0, 3));
  await target.create("later", [{ role: "read" }]);
  const copy = (await target.send<ApiType<"TokenHashes">>("root", "GET /v1/admin/hashes")).body.tokens;
  expect(copy.map(({ name }) => name)).toEqual(["app", "later", "own", "reader"]);
  expect(copy[0]).toEqual(body.tokens[0]);
  await target.send("root", "POST /v1/admin/open", {});
  const statuses = [];
  for (const token of [secret, replaced, reader, own, shadowed])
    statuses.push((await target.send(token, "PUT /v1/kv/a", 1)).status);
  expect(statuses).toEqual([200, 200, 403, 403, 401]);
  expect((await imported([])).status).toBe(409);
  const records = await target.send("root", "GET /v1/admin/audit");
  expect(records.text).toContain("importHashes");
  expect(records.text).not.toContain(body.tokens[0]?.sha256);
});
