// @module-tag slow
import { once } from "node:events";
import { get as httpGet, type IncomingMessage } from "node:http";
import { connect } from "node:net";
import { describe, expect, it, onTestFinished } from "vitest";
import type { AdminOutcome } from "#router/routing";
import { parseTokenFile, type TokenRule } from "../../auth/access.ts";
import { type HttpFixture, httpFixtures } from "../../testing/fixture.ts";

const createFixture = httpFixtures(onTestFinished);

type Method = "GET" | "HEAD" | "POST" | "PATCH" | "DELETE";
interface Sent {
  readonly method?: Method;
  readonly url: string;
  readonly body?: unknown;
  readonly headers?: Readonly<Record<string, string>>;
}

function send(fixture: HttpFixture, { method = "POST", url, body, headers }: Sent) {
  const payload = body === undefined || typeof body === "string" ? body : JSON.stringify(body);
  return fixture.server.inject({
    method,
    url,
    headers: {
      host: "localhost:7401",
      ...(payload === undefined ? {} : { "content-type": "application/json" }),
      ...headers,
    },
    ...(payload === undefined ? {} : { payload }),
  });
}

const ok = (status: number, body: unknown): AdminOutcome => ({ kind: "ok", status, body, servedBy: 2 });

describe("requests forwarded to placement", () => {
  it.each<Sent & { operation: string; parameters: object }>([
    {
      method: "GET",
      url: "/v1/admin/operations?state=running",
      operation: "operations.list",
      parameters: { state: "running" },
    },
    { method: "GET", url: "/v1/admin/operations/12", operation: "operations.get", parameters: { id: 12 } },
    {
      method: "GET",
      url: "/v1/admin/why?key=%ff&keyspace=x",
      operation: "shards.why",
      parameters: { key: Buffer.of(0xff), keyspace: "x" },
    },
    {
      method: "PATCH",
      url: "/v1/admin/nodes/n1",
      body: { labels: { zone: "a" }, weight: 2.5 },
      operation: "nodes.patch",
      parameters: { name: "n1", labels: { zone: "a" }, weight: 2.5 },
    },
    { url: "/v1/admin/nodes/n1/drain", operation: "nodes.drain", parameters: { name: "n1" } },
    {
      url: "/v1/admin/nodes/n1/drain",
      body: { for: "30m" },
      operation: "nodes.drain",
      parameters: { name: "n1", for: "30m" },
    },
    { url: "/v1/admin/nodes/n1/undrain", body: {}, operation: "nodes.undrain", parameters: { name: "n1" } },
    {
      url: "/v1/admin/nodes/n1/decommission?dry_run=true",
      operation: "nodes.decommission",
      parameters: { name: "n1", dry_run: true },
    },
    {
      url: "/v1/admin/nodes/n1/decommission",
      body: { plan: "9" },
      operation: "nodes.decommission",
      parameters: { name: "n1", plan: "9" },
    },
    { url: "/v1/admin/nodes/n1/recommission", operation: "nodes.recommission", parameters: { name: "n1" } },
    {
      method: "DELETE",
      url: "/v1/admin/nodes/n1",
      operation: "nodes.delete",
      parameters: { name: "n1" },
    },
    {
      method: "DELETE",
      url: "/v1/admin/nodes/n1?force=true",
      operation: "nodes.delete",
      parameters: { name: "n1", force: true },
    },
    { url: "/v1/admin/shards/7/split", operation: "shards.split", parameters: { id: 7 } },
    {
      url: "/v1/admin/shards/7/split",
      body: { at: "m" },
      operation: "shards.split",
      parameters: { id: 7, at: Buffer.from("m") },
    },
    {
      url: "/v1/admin/shards/7/split",
      body: { at: { base64: "/wA=" } },
      operation: "shards.split",
      parameters: { id: 7, at: Buffer.of(0xff, 0) },
    },
    {
      url: "/v1/admin/shards/7/split",
      body: { ways: 4 },
      operation: "shards.split",
      parameters: { id: 7, ways: 4 },
    },
    {
      url: "/v1/admin/shards/7/merge",
      body: { with: 8 },
      operation: "shards.merge",
      parameters: { id: 7, with: 8 },
    },
    {
      url: "/v1/admin/shards/7/transfer-leader",
      body: { to: "n2" },
      operation: "shards.transferLeader",
      parameters: { id: 7, to: "n2" },
    },
    {
      url: "/v1/admin/shards/7/move",
      body: { from: "n1", to: "n4" },
      operation: "shards.move",
      parameters: { id: 7, from: "n1", to: "n4" },
    },
    { url: "/v1/admin/shards/7/scatter", operation: "shards.scatter", parameters: { id: 7 } },
    { url: "/v1/admin/rebalance?dry_run=true", operation: "rebalance", parameters: { dry_run: true } },
    {
      url: "/v1/admin/rebalance",
      body: { plan: "p1" },
      operation: "rebalance",
      parameters: { plan: "p1" },
    },
    {
      method: "DELETE",
      url: "/v1/admin/operations/12",
      operation: "operations.cancel",
      parameters: { id: 12 },
    },
    {
      method: "PATCH",
      url: "/v1/admin/config",
      body: { split_qps: 5, merge_enabled: true },
      operation: "config.set",
      parameters: { changes: { split_qps: 5, merge_enabled: true } },
    },
    {
      url: "/v1/admin/keyspaces",
      body: { name: "users", partition: "hash", shards: 4, slots: 64, replicas: 3 },
      operation: "keyspaces.create",
      parameters: { name: "users", partition: "hash", shards: 4, slots: 64, replicas: 3 },
    },
    {
      method: "DELETE",
      url: "/v1/admin/keyspaces/users",
      operation: "keyspaces.delete",
      parameters: { name: "users" },
    },
    { url: "/v1/admin/snapshot?shard=3", operation: "snapshot", parameters: { shard: 3 } },
    { url: "/v1/admin/snapshot", operation: "snapshot", parameters: {} },
  ])("$method $url $body: $operation", async ({ operation, parameters, ...sent }) => {
    const fixture = createFixture();
    const response = await send(fixture, sent);
    expect(response.statusCode).toBe(200);
    expect(fixture.adminRequests.map(({ audit: _, ...request }) => request)).toEqual([
      { operation, parameters },
    ]);
  });

  it("a replay is reported only to a caller that sent the key", async () => {
    const fixture = createFixture();
    fixture.onAdmin = () => ({ kind: "ok", status: 202, body: { operation: "5" }, replayed: true });
    const url = "/v1/admin/shards/7/scatter";
    const repeated = await send(fixture, { url, headers: { "idempotency-key": "abc" } });
    expect(repeated.headers["idempotent-replay"]).toBe("true");
    const own = await send(fixture, { url });
    expect(own.headers["idempotent-replay"]).toBeUndefined();
    fixture.onAdmin = ({ operation }) =>
      operation === "operations.get"
        ? { kind: "ok", status: 200, body: { id: "5", state: "done" } }
        : { kind: "ok", status: 202, body: { operation: "5" }, replayed: true };
    for (const [headers, want] of [
      [{ "idempotency-key": "abc" }, "true"],
      [{}, undefined],
    ] as const) {
      const waited = await send(fixture, { url: `${url}?wait=true`, headers });
      expect([waited.statusCode, waited.headers["idempotent-replay"]]).toEqual([200, want]);
    }
  });

  it("an Idempotency-Key is forwarded, except for a dry run", async () => {
    const fixture = createFixture();
    const headers = { "idempotency-key": '"abc"' };
    await send(fixture, { url: "/v1/admin/rebalance", headers });
    await send(fixture, { url: "/v1/admin/rebalance?dry_run=true", headers });
    expect(fixture.adminRequests.map(({ parameters }) => parameters["idempotency_key"])).toEqual([
      "abc",
      undefined,
    ]);
  });
});

describe("invalid changes", () => {
  const move = "/v1/admin/shards/7/move";
  it.each<Sent & { name: string; status: number; code: string; detail?: string }>([
    { name: "invalid JSON", url: move, body: "{", status: 400, code: "bad_request" },
    { name: "a body that is not an object", url: move, body: "[]", status: 400, code: "bad_request" },
    {
      name: "another type",
      url: move,
      body: "from=n1",
      headers: { "content-type": "application/x-www-form-urlencoded" },
      status: 415,
      code: "unsupported_media_type",
    },
    {
      name: "another charset",
      url: move,
      body: "{}",
      headers: { "content-type": "application/json; charset=latin1" },
      status: 415,
      code: "unsupported_media_type",
    },
    {
      name: "an unknown field",
      url: move,
      body: { from: "n1", to: "n2", fast: true },
      status: 400,
      code: "bad_parameter",
      detail: '"fast"',
    },
    {
      name: "a field on a route that takes none",
      url: "/v1/admin/shards/7/scatter",
      body: { wide: 1 },
      status: 400,
      code: "bad_parameter",
      detail: '"wide"',
    },
    {
      name: "a field named like a property of Object.prototype",
      url: "/v1/admin/shards/7/scatter",
      body: '{"__proto__":1}',
      status: 400,
      code: "bad_parameter",
      detail: "__proto__",
    },
    {
      name: "a missing field",
      url: move,
      body: { from: "n1" },
      status: 400,
      code: "bad_parameter",
      detail: '"to"',
    },
    {
      name: "an invalid wait parameter",
      url: "/v1/admin/shards/7/split?wait=1",
      status: 400,
      code: "bad_parameter",
      detail: '"wait"',
    },
    { name: "a missing body", url: move, status: 400, code: "bad_parameter", detail: '"from"' },
    {
      name: "null",
      url: move,
      body: { from: "n1", to: null },
      status: 400,
      code: "bad_parameter",
      detail: '"to"',
    },
    {
      name: "a bad name",
      url: move,
      body: { from: "n1", to: "N 2" },
      status: 400,
      code: "bad_parameter",
      detail: '"to"',
    },
    {
      name: "a shard id as a string",
      url: "/v1/admin/shards/7/merge",
      body: { with: "8" },
      status: 400,
      code: "bad_parameter",
      detail: '"with"',
    },
    {
      name: "one way",
      url: "/v1/admin/shards/7/split",
      body: { ways: 1 },
      status: 400,
      code: "bad_parameter",
      detail: '"ways"',
    },
    {
      name: "at and ways",
      url: "/v1/admin/shards/7/split",
      body: { at: "a", ways: 2 },
      status: 400,
      code: "bad_parameter",
      detail: '"ways"',
    },
    {
      name: "a lone surrogate as a key",
      url: "/v1/admin/shards/7/split",
      body: '{"at":"\\ud800"}',
      status: 400,
      code: "bad_parameter",
      detail: '"at"',
    },
    {
      name: "a key with invalid base64",
      url: "/v1/admin/shards/7/split",
      body: { at: { base64: "?" } },
      status: 400,
      code: "bad_parameter",
      detail: '"at"',
    },
    {
      name: "an empty key",
      url: "/v1/admin/shards/7/split",
      body: { at: "" },
      status: 400,
      code: "bad_parameter",
      detail: '"at"',
    },
    {
      name: "a duration without a unit",
      url: "/v1/admin/nodes/n1/drain",
      body: { for: "30" },
      status: 400,
      code: "bad_parameter",
      detail: '"for"',
    },
    {
      name: "a duration as a number",
      url: "/v1/admin/nodes/n1/drain",
      body: { for: 30 },
      status: 400,
      code: "bad_parameter",
      detail: '"for"',
    },
    {
      name: "a label that placement's codec would reject",
      method: "PATCH",
      url: "/v1/admin/nodes/n1",
      body: '{"labels":{"__proto__":"x"}}',
      status: 400,
      code: "bad_parameter",
      detail: '"labels"',
    },
    {
      name: "a weight of zero",
      method: "PATCH",
      url: "/v1/admin/nodes/n1",
      body: { weight: 0 },
      status: 400,
      code: "bad_parameter",
      detail: '"weight"',
    },
    {
      name: "a setting that is an array",
      method: "PATCH",
      url: "/v1/admin/config",
      body: { replicas: [3] },
      status: 400,
      code: "bad_parameter",
      detail: '"replicas"',
    },
    {
      name: "an invalid keyspace name",
      url: "/v1/admin/keyspaces",
      body: { name: "Users", partition: "hash", shards: 1 },
      status: 400,
      code: "bad_parameter",
      detail: '"name"',
    },
    {
      name: "an unknown partition",
      url: "/v1/admin/keyspaces",
      body: { name: "users", partition: "list", shards: 1 },
      status: 400,
      code: "bad_parameter",
      detail: '"partition"',
    },
    {
      name: "a body on a route that takes none",
      method: "DELETE",
      url: "/v1/admin/nodes/n1",
      body: { force: true },
      status: 400,
      code: "bad_parameter",
      detail: '"force"',
    },
    {
      name: "a parameter of another route",
      url: `${move}?force=true`,
      body: { from: "n1", to: "n2" },
      status: 400,
      code: "bad_parameter",
      detail: "force",
    },
    {
      name: "a flag that is not a boolean",
      url: "/v1/admin/rebalance?dry_run=1",
      status: 400,
      code: "bad_parameter",
      detail: "dry_run",
    },
    {
      name: "a write's parameter on a read",
      method: "GET",
      url: "/v1/admin/nodes/n1?force=true",
      status: 400,
      code: "bad_parameter",
      detail: "force",
    },
    {
      name: "a timeout that is too long",
      url: "/v1/admin/rebalance?timeout=61s",
      status: 400,
      code: "bad_parameter",
      detail: "timeout",
    },
    {
      name: "a bad Idempotency-Key",
      url: "/v1/admin/rebalance",
      headers: { "idempotency-key": "a b" },
      status: 400,
      code: "bad_parameter",
      detail: "Idempotency-Key",
    },
    { name: "an invalid shard id", url: "/v1/admin/shards/x/split", status: 404, code: "not_found" },
    {
      name: "an invalid operation id",
      method: "DELETE",
      url: "/v1/admin/operations/0x1",
      status: 404,
      code: "not_found",
    },
    { name: "no such action", url: "/v1/admin/shards/7/explode", status: 404, code: "no_such_route" },
    { name: "an empty name", url: "/v1/admin/nodes//drain", status: 404, code: "no_such_route" },
    {
      name: "a GET of an action",
      method: "GET",
      url: "/v1/admin/shards/7/split",
      status: 405,
      code: "method_not_allowed",
    },
    {
      name: "an Accept header that excludes JSON",
      url: "/v1/admin/rebalance",
      headers: { accept: "text/html" },
      status: 406,
      code: "not_acceptable",
    },
    {
      name: "too much",
      method: "PATCH",
      url: "/v1/admin/config",
      body: `{"a":"${"x".repeat(70_000)}"}`,
      status: 413,
      code: "request_too_large",
    },
  ])("$name: $status $code", async ({ name: _, status, code, detail, ...sent }) => {
    const fixture = createFixture();
    const response = await send(fixture, sent);
    expect({ status: response.statusCode, code: response.json().code }).toEqual({ status, code });
    if (detail !== undefined) expect(response.json().detail).toContain(detail);
    const noWrite = sent.method === "GET" || code === "no_such_route";
    expect(response.json().outcome).toBe(noWrite ? undefined : "not_applied");
    expect(fixture.adminRequests).toEqual([]);
  });

  it("require admin access", async () => {
    const tokens = parseTokenFile(
      "reader read\nwriter write\nchief admin\nlimited admin users/\n",
    ) as TokenRule[];
    const fixture = createFixture({ tokens });
    const status = async (token: string) =>
      (await send(fixture, { url: "/v1/admin/rebalance", headers: { authorization: `Bearer ${token}` } }))
        .statusCode;
    expect(await Promise.all(["reader", "writer", "limited", "chief"].map(status))).toEqual([
      403, 403, 403, 200,
    ]);
    expect(fixture.adminRequests).toHaveLength(1);
  });
});

describe("operations", () => {
  const split = { url: "/v1/admin/shards/7/split" };

  it("start with 202 and a Location", async () => {
    const fixture = createFixture();
    fixture.onAdmin = () => ok(202, { operation: "5" });
    const response = await send(fixture, split);
    expect(response.statusCode).toBe(202);
    expect(response.headers).toMatchObject({ location: "/v1/admin/operations/5", "kvorum-served-by": "n2" });
    expect(response.json()).toEqual({ operation: "5" });
  });

  it.each(["done", "failed", "cancelled"])("wait=true responds when the operation is %s", async (state) => {
    const fixture = createFixture();
    let polls = 0;
    fixture.onAdmin = ({ operation }) => {
      if (operation !== "operations.get") return ok(202, { operation: "5" });
      polls += 1;
      // One poll fails. The operation continues regardless.
      if (polls === 1) return { kind: "error", code: "unavailable", detail: "no leader" };
      return ok(200, { id: "5", state: polls < 3 ? "running" : state });
    };
    const response = await send(fixture, { url: `${split.url}?wait=true` });
    expect(response.statusCode).toBe(200);
    expect(response.json()).toEqual({ id: "5", state });
  });

  it("wait=true past the timeout is 202", async () => {
    const fixture = createFixture();
    fixture.onAdmin = ({ operation }) =>
      operation === "operations.get" ? ok(200, { id: "5", state: "running" }) : ok(202, { operation: "5" });
    const response = await send(fixture, { url: `${split.url}?wait=true&timeout=200ms` });
    expect(response.statusCode).toBe(202);
    expect(response.headers["location"]).toBe("/v1/admin/operations/5");
  });

  it("wait=true has no effect if no operation was started", async () => {
    const fixture = createFixture();
    fixture.onAdmin = () => ok(200, { plan: "1", then: [], reason: "balanced" });
    const response = await send(fixture, { url: "/v1/admin/rebalance?wait=true" });
    expect(response.json()).toMatchObject({ reason: "balanced" });
    expect(fixture.adminRequests).toHaveLength(1);
  });

  it("failures include their outcome and blockers", async () => {
    const fixture = createFixture();
    const blockers = [{ node: "n1", reason: "the last voter" }];
    fixture.onAdmin = () => ({
      kind: "error",
      code: "blocked",
      detail: "no",
      extra: { blockers },
      outcome: "not_applied",
    });
    const blocked = await send(fixture, { url: "/v1/admin/nodes/n1/decommission" });
    expect(blocked.statusCode).toBe(409);
    expect(blocked.json()).toMatchObject({ code: "blocked", blockers, outcome: "not_applied" });
    fixture.onAdmin = () => ({ kind: "error", code: "timeout", detail: "silence", outcome: "unknown" });
    expect((await send(fixture, split)).json()).toMatchObject({ code: "timeout", outcome: "unknown" });
  });
});

const event = (id: number, shard?: number) => ({
  id,
  at: "t",
  kind: "split",
  reason: "r",
  ...(shard && { shard }),
});

/** Opens a stream and collects its text. */
async function listen(fixture: HttpFixture, path: string, headers: Readonly<Record<string, string>> = {}) {
  const { port } = await fixture.server.listen("127.0.0.1", 0);
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    httpGet({ host: "127.0.0.1", port, path, headers, agent: false }, resolve).on("error", reject);
  });
  const received = { response, text: "", ended: false };
  response.setEncoding("utf8");
  response.on("data", (chunk: string) => {
    received.text += chunk;
  });
  response.on("close", () => {
    received.ended = true;
  });
  return received;
}

describe("events", () => {
  it("as JSON are the events so far", async () => {
    const fixture = createFixture();
    fixture.onAdmin = () => ok(200, { items: [event(1)], cursor: null });
    const headers = { accept: "application/json" };
    const all = await send(fixture, { method: "GET", url: "/v1/admin/events", headers });
    expect(all.json().items).toEqual([event(1)]);
    await send(fixture, { method: "GET", url: "/v1/admin/shards/7/events?since=5", headers });
    await send(fixture, {
      method: "GET",
      url: "/v1/admin/events?since=5",
      headers: { ...headers, "last-event-id": "9" },
    });
    expect(fixture.adminRequests.map(({ parameters }) => parameters)).toEqual([
      { since: 0 },
      { since: 5, shard: 7 },
      { since: 9 },
    ]);
  });

  it("as a stream continue with new events, each once and with its id", async () => {
    const fixture = createFixture();
    let events = [event(1), event(2, 7)];
    fixture.onAdmin = ({ parameters }) =>
      ok(200, { items: events.filter(({ id }) => id > Number(parameters["since"])), cursor: null });
    const received = await listen(fixture, "/v1/admin/events?since=1");
    expect(received.response.headers).toMatchObject({
      "content-type": "text/event-stream",
      "cache-control": "no-store",
    });
    await expect.poll(() => received.text).toContain("id: 2\ndata: {");
    events = [...events, event(3), event(4, 7)];
    await expect.poll(() => received.text, { timeout: 5_000 }).toContain("id: 4\n");
    expect(received.text.match(/^id: \d+$/gm)).toEqual(["id: 2", "id: 3", "id: 4"]);
    received.response.destroy();
    await expect.poll(() => received.ended).toBe(true);
  });

  it("of one shard exclude those of others", async () => {
    const fixture = createFixture();
    let events = [event(1, 7)];
    fixture.onAdmin = () => ok(200, { items: events, cursor: null });
    const received = await listen(fixture, "/v1/admin/shards/7/events");
    events = [...events, event(2, 8), event(3), event(4, 7)];
    await expect.poll(() => received.text, { timeout: 5_000 }).toContain("id: 4\n");
    expect(received.text.match(/^id: \d+$/gm)).toEqual(["id: 1", "id: 4"]);
    received.response.destroy();
  });

  it("with routine=false exclude routine ones, also later", async () => {
    const fixture = createFixture();
    let events: object[] = [event(1)];
    fixture.onAdmin = () => ok(200, { items: events, cursor: null });
    const received = await listen(fixture, "/v1/admin/events?routine=false");
    events = [...events, { ...event(2, 8), routine: true }, event(3)];
    await expect.poll(() => received.text, { timeout: 5_000 }).toContain("id: 3\n");
    expect(received.text.match(/^id: \d+$/gm)).toEqual(["id: 1", "id: 3"]);
    received.response.destroy();
  });

  it("end with an error event when the node stops", async () => {
    const fixture = createFixture();
    fixture.onAdmin = () => ok(200, { items: [], cursor: null });
    const received = await listen(fixture, "/v1/admin/events");
    fixture.server.drain();
    await expect.poll(() => received.ended).toBe(true);
    expect(received.text).toMatch(/^event: problem\ndata: .*"unavailable"/m);
  });

  it("fail with an error instead of an empty stream if placement is unreachable", async () => {
    const fixture = createFixture();
    fixture.onAdmin = () => ({ kind: "error", code: "unavailable", detail: "no leader" });
    const response = await send(fixture, { method: "GET", url: "/v1/admin/events" });
    expect(response.statusCode).toBe(503);
    const bad = await send(fixture, {
      method: "GET",
      url: "/v1/admin/events",
      headers: { "last-event-id": "x" },
    });
    expect(bad.json()).toMatchObject({ code: "bad_parameter" });
    const image = await send(fixture, {
      method: "GET",
      url: "/v1/admin/events",
      headers: { accept: "image/png" },
    });
    expect(image.statusCode).toBe(406);
  });

  it("are limited in number, even if many streams open at once", async () => {
    const fixture = createFixture();
    fixture.onAdmin = () => undefined;
    const { port } = await fixture.server.listen("127.0.0.1", 0);
    const request = "GET /v1/admin/events HTTP/1.1\r\nHost: localhost\r\n\r\n";
    const sockets = Array.from({ length: 260 }, () => connect(port, "127.0.0.1"));
    onTestFinished(() => {
      for (const socket of sockets) socket.destroy();
    });
    const codes: string[] = [];
    for (const socket of sockets) {
      socket.once("data", (data) => void codes.push(data.toString("latin1").slice(9, 12)));
      socket.write(request);
    }
    await expect.poll(() => codes.length).toBe(4);
    fixture.respondToAdmin(ok(200, { items: [], cursor: null }));
    await expect.poll(() => codes.length).toBe(260);
    expect([codes.slice(0, 4), new Set(codes.slice(4))]).toEqual([Array(4).fill("429"), new Set(["200"])]);
  });

  it("are counted while unread, and the client is disconnected above the limit (R41)", async () => {
    const fixture = createFixture();
    const detail = "x".repeat(1_000);
    let events = Array.from({ length: 2_000 }, (_, i) => ({ ...event(i + 1), detail }));
    fixture.onAdmin = () => ok(200, { items: events, cursor: null });
    const { port } = await fixture.server.listen("127.0.0.1", 0);
    const socket = connect(port, "127.0.0.1").pause();
    const closed = once(
      socket.on("error", () => {}),
      "close",
    );
    socket.write("GET /v1/admin/events HTTP/1.1\r\nHost: localhost\r\n\r\n");
    const unread = async (): Promise<number> => {
      const { body } = await send(fixture, { method: "GET", url: "/metrics" });
      return Number(/^kvorum_http_unread_bytes (\S+)$/m.exec(body)?.[1]);
    };
    const more = setInterval(() => {
      events = events.map((old) => ({ ...old, id: old.id + 2_000 }));
    }, 100);
    onTestFinished(() => clearInterval(more));
    await expect.poll(unread, { timeout: 10_000 }).toBeGreaterThan(2_000_000);
    await expect.poll(unread, { timeout: 20_000 }).toBe(0);
    socket.resume();
    await closed;
  });
});
