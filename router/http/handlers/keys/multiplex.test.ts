// @module-tag slow
import { describe, expect, it, onTestFinished } from "vitest";
import { encodeFrames, type Frame, FrameReader, multiplexType } from "#client/shared";
import { parseTokenFile, type TokenRule } from "../../auth/access.ts";
import { type HttpFixture, httpFixtures, served } from "../../testing/fixture.ts";

const fixture = httpFixtures(onTestFinished);
const put = (key: string, more = ""): Frame => ({ head: `PUT /v1/kv/${key}${more}`, body: "v" });

async function post(f: HttpFixture, body: readonly Frame[] | Uint8Array, headers = {}) {
  const response = await f.server.inject({
    method: "POST",
    url: "/v1/multiplex",
    headers: { "content-type": multiplexType, ...headers },
    payload: Buffer.from(body instanceof Uint8Array ? body : encodeFrames(body)),
  });
  const results: string[] = [];
  if (response.statusCode === 200) {
    new FrameReader().push(response.rawPayload, (head, content) => {
      const [, index, status] = /^(\d+) (\d+)/.exec(head)!;
      results[Number(index)] = `${status} ${/Kvorum-Code: (\w+)/.exec(head)?.[1] ?? Buffer.from(content)}`;
    });
  }
  return { response, results };
}

describe("POST /v1/multiplex", () => {
  it("gives each request its own response or error", async () => {
    const { results } = await post(fixture(), [
      put("a"),
      { head: "GET /v1/ks/other/kv/b?consistency=stale", body: "" },
      put("c", "?ttl=never"),
      { head: "PUT /v1/kv/d", body: "x".repeat(1024 * 1024 + 1) },
      {
        head: "POST /v1/txn\r\ncontent-type: application/json",
        body: '{"then":[{"put":{"key":"e","value":"v"}}]}',
      },
    ]);
    expect(results).toEqual([
      '200 {"revision":42}',
      "200 value",
      "400 bad_parameter",
      "413 value_too_large",
      '200 {"succeeded":true,"results":[{"revision":42}]}',
    ]);
  });

  it("sends the last result of a streamed response before its end", async () => {
    const f = fixture();
    f.onRead = () => undefined;
    const { port } = await f.server.listen("127.0.0.1", 0);
    const response = await fetch(`http://127.0.0.1:${port}/v1/multiplex`, {
      method: "POST",
      headers: { "content-type": multiplexType },
      body: Buffer.from(encodeFrames([put("a"), { head: "GET /v1/kv/b", body: "" }])),
    });
    f.respondToRead({ kind: "absent", ...served });
    const statuses: string[] = [];
    new FrameReader().push(new Uint8Array(await response.arrayBuffer()), (head) =>
      statuses.push(head.slice(0, 5)),
    );
    expect(statuses).toEqual(["0 200", "1 404"]);
  });

  it("streams large and small pages of scans, and checks the token for each (R83)", async () => {
    const f = fixture({ tokens: parseTokenFile("secret-token-0123456789 read mine/") as TokenRule[] });
    f.onScan = ({ range, limit }) => {
      const stored = { value: Buffer.alloc(limit * 1_000, "v"), revision: 1, contentType: "" };
      return {
        kind: "scanned",
        items: [{ key: range.start, stored }],
        clockMicros: 1,
        shards: [],
        nodes: [],
      };
    };
    const frames = ["mine/&limit=1", "mine/&limit=20", "other/", "mine/&limit=30", "mine/&limit=40"].map(
      (query) => ({ head: `GET /v1/scan?prefix=${query}`, body: "" }),
    );
    const { port } = await f.server.listen("127.0.0.1", 0);
    const headers = { "content-type": multiplexType, authorization: "Bearer secret-token-0123456789" };
    const init = { method: "POST", headers, body: Buffer.from(encodeFrames(frames)) };
    const fast = await (await fetch(`http://127.0.0.1:${port}/v1/multiplex`, init)).arrayBuffer();
    for (const bytes of [new Uint8Array(fast), (await post(f, frames, headers)).response.rawPayload]) {
      const found: unknown[] = [];
      new FrameReader().push(bytes, (head, body) => {
        const { items, code } = JSON.parse(Buffer.from(body).toString());
        found[Number.parseInt(head, 10)] = head.includes("Kvorum-Multiplex") ? items[0].value.length : code;
      });
      expect(found).toEqual([1_000, 20_000, "forbidden", 30_000, 40_000]);
    }
  });

  it("checks the token for each key", async () => {
    const f = fixture({
      tokens: parseTokenFile("secret-token-0123456789 write mine/") as TokenRule[],
    });
    const frames = [put("mine/a"), put("other/b")];
    expect((await post(f, frames)).response.statusCode).toBe(401);
    const { results } = await post(f, frames, { authorization: "Bearer secret-token-0123456789" });
    expect(results).toEqual(['200 {"revision":42}', "403 forbidden"]);
    expect(f.writes).toHaveLength(1);
  });

  it.each<[readonly Frame[] | Uint8Array, string]>([
    [[], "needs at least one frame"],
    [Array.from({ length: 257 }, () => put("a")), "at most 256 frames"],
    [encodeFrames([put("a"), put("b")]).slice(0, -1), "frame 1: it is incomplete"],
    [[put("a"), { head: "nonsense", body: "" }], "frame 1: its head must start with a method"],
    [[put("a"), { head: "DELETE /v1/admin/nodes/n1", body: "" }], "frame 1: only requests for a key"],
    [[put("a"), { head: "DELETE /v1/scan?prefix=a", body: "" }], "frame 1: only requests for a key"],
    [[{ head: "GET /v1/scan\r\naccept: application/x-ndjson", body: "" }], "frame 0: a scan takes no body"],
    [[{ head: "GET /v1/scan", body: "x" }], "frame 0: a scan takes no body"],
    [[put("a"), { head: "GET /v1/txn", body: "" }], "frame 1: only requests for a key"],
    [[put("a"), put("b", "\r\ncontent-type: a\nb")], "frame 1: a header is malformed"],
    [[put("a"), put("b", "\r\nauthorization: Bearer x")], "frame 1: it cannot have its own Authorization"],
    [[put("a"), { head: "DELETE /v1/kv/b", body: "x" }], "frame 1: a DELETE for a key takes no body"],
    [[put("a"), put("b".repeat(70_000))], "frame 1: its head has more than 65536 bytes"],
  ])("runs nothing of a malformed body (%#)", async (body, detail) => {
    const f = fixture();
    const { response } = await post(f, body);
    expect(response.json()).toMatchObject({
      detail: expect.stringContaining(detail),
      outcome: "not_applied",
    });
    expect(f.writes).toEqual([]);
  });

  it("R41: releases the memory of all bodies", async () => {
    const f = fixture();
    await post(f, [put("a"), put("b", "?bad=1"), put("c")]);
    expect((await f.server.inject({ url: "/metrics" })).body).toMatch(/^kvorum_http_body_bytes 0$/m);
  });
});

describe("GET /v1/routes", () => {
  it("R125: omits an unhealthy follower from the voters, but not an unhealthy leader", async () => {
    const f = fixture();
    const ids = [1, 2, 3];
    const replicas = ids.map((id) => ({ replicaId: id, nodeId: id, role: "voter" as const }));
    const [start, end] = [Buffer.alloc(0), Buffer.alloc(0)];
    const epoch = { version: 1, confVersion: 1 };
    f.cache.applyTable({
      ...f.cache.table(),
      version: { term: 1, sequence: 2 },
      nodes: ids.map((id) => ({ id, name: `n${id}`, http: "", ...(id < 3 ? { isUnhealthy: true } : {}) })),
      routes: [{ shard: { id: 1, keyspace: 1, start, end, epoch, replicas }, leader: 1 }],
    });
    expect((await f.server.inject({ url: "/v1/routes" })).json().shards[0].voters).toEqual(["n1", "n3"]);
  });

  it("shows a restricted token no boundary outside its prefix", async () => {
    const f = fixture({ tokens: parseTokenFile("secret-token-0123456789 read@sorted m/") as TokenRule[] });
    const starts = ["", "a-secret", "m/5", "z-secret", ""];
    f.cache.applyTable({
      ...f.cache.table(),
      version: { term: 1, sequence: 2 },
      keyspaces: [{ id: 2, name: "sorted", partition: "range", slots: 0, replicas: 1 }],
      routes: starts.slice(1).map((end, i) => ({
        shard: {
          id: i + 1,
          keyspace: 2,
          start: Buffer.from(starts[i]!),
          end: Buffer.from(end),
          epoch: { version: 1, confVersion: 1 },
          replicas: [{ replicaId: 1, nodeId: 1 + (i % 2), role: "voter" }],
        },
        leader: 1 + (i % 2),
      })),
    });
    const headers = { authorization: "Bearer secret-token-0123456789" };
    expect((await f.server.inject({ url: "/v1/ks/sorted/routes", headers })).json()).toEqual({
      partition: "range",
      max_group_ops: 250,
      shards: [
        { start: btoa("m/"), leader: "n2", voters: ["n2"] },
        { start: btoa("m/5"), leader: "n1", voters: ["n1"] },
      ],
    });
    expect((await f.server.inject({ url: "/v1/routes", headers })).statusCode).toBe(403);
  });
});
