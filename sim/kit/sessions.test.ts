// @module-tag slow
/** Client sessions from the client to the shards (R59). */
import { afterAll, beforeAll, expect, it } from "vitest";
import { Kvorum, op } from "#client";
import { startTestCluster, type TestCluster } from "./mod.ts";

let cluster: TestCluster;

beforeAll(async () => {
  cluster = await startTestCluster({ nodes: 3, shards: 4 });
});
afterAll(async () => {
  await cluster.check();
  await cluster[Symbol.asyncDispose]();
});

/** Sends a write through the node with this index. */
function send(node: number, target: string, session?: string, body?: unknown): Promise<Response> {
  return cluster.fetch(`${cluster.nodes[node]?.url}${target}`, {
    method: "POST",
    headers: {
      ...(session === undefined ? {} : { "kvorum-session": session }),
      ...(body === undefined ? {} : { "content-type": "application/json" }),
    },
    ...(body === undefined ? {} : { body: JSON.stringify(body) }),
  });
}

async function nowMs(): Promise<number> {
  return Math.floor((await cluster.client().put("clock", 0)).revision / 1_000);
}

it.each([
  ["one key", "a", ["one"], ""],
  ["keys with one tag", "b", ["{t}a", "{t}b"], ""],
  ["keys of several shards", "c", ["k1", "k2", "k3", "k4", "k5", "k6"], ""],
  ["keys of several shards, with .all", "d", ["l1", "l2", "l3"], ".all"],
  ["more keys than a session's record holds", "e", [..."abcdefghijkl"].map((one) => `m${one}`), ".all"],
])("a transaction on %s is applied once, through whichever nodes it is sent", async (_, digit, keys, all) => {
  const session = `${digit.repeat(16)}.1.1.${await nowMs()}${all}`;
  const body = { then: keys.map((key) => ({ increment: { key, by: 1 } })) };
  const responses = [];
  for (const node of [0, 1, 2]) responses.push(await send(node, "/v1/txn", session, body));
  expect(responses.map(({ status, headers }) => [status, headers.get("idempotent-replay")])).toEqual([
    [200, null],
    [200, "true"],
    [200, "true"],
  ]);
  expect(new Set(await Promise.all(responses.map((response) => response.text()))).size).toBe(1);
  const entries = await cluster.client().getMany(keys);
  expect(entries.map((entry) => String(entry?.value))).toEqual(keys.map(() => "1"));
});

it.each([
  ["&session=true", undefined, /needs the header Kvorum-Session/],
  ["&session=true", "0123456789abcdef.1.2.5", /LOWEST <= SEQUENCE/],
  ["&session=true", "0123456789abcdef.281474976710656.1.5", /LOWEST <= SEQUENCE/],
  ["&session=true", "0123.1.1.5", /16 lower-case hex digits/],
  ["&session=true", "0123456789abcdef.1.1.99999999999999", /in the future/],
])("rejects the query %j with the header %s, and writes nothing", async (query, session, detail) => {
  const response = await send(0, `/v1/kv/bad?increment=1${query}`, session);
  expect(await response.json()).toMatchObject({
    code: "bad_parameter",
    detail: expect.stringMatching(detail),
  });
  expect(await cluster.client().get("bad")).toBeNull();
});

it("a busy client's writes are applied once although responses are lost", async () => {
  const kinds = { keyed: 0, numbered: 0, replayed: 0 };
  const kv = new Kvorum({
    urls: cluster.nodes.map(({ url }) => url),
    batching: false,
    fetch: async (url, init) => {
      const response = await cluster.fetch(url, init);
      const isNumbered = new Headers(init?.headers).has("kvorum-session");
      kinds[isNumbered ? "numbered" : "keyed"] += 1;
      if (response.headers.has("idempotent-replay")) kinds.replayed += 1;
      else if (isNumbered && kinds.numbered % 3 === 0) throw new TypeError("the response was lost");
      return response;
    },
  });
  await Promise.all(Array.from({ length: 64 }, (_, at) => kv.increment(`sum/${at % 4}`)));
  expect(kinds.numbered).toBe(0);
  const calls = Array.from({ length: 12 }, (_, at) => [
    kv.increment(`sum/${at % 4}`),
    kv.put(`new/${at}`, at, { ifAbsent: true }),
    kv.txn({ then: [op.increment("sum/0"), op.increment("sum/1")] }),
  ]);
  const results = await Promise.all(calls.flat());
  expect(results.filter((result) => "ok" in result && !result.ok)).toEqual([]);
  expect(kinds.replayed).toBeGreaterThan(0);
  expect(kinds.numbered).toBe(36 + kinds.replayed);
  const sums = await kv.getMany(["sum/0", "sum/1", "sum/2", "sum/3"]);
  expect(sums.map((entry) => Number(entry?.value))).toEqual([31, 31, 19, 19]);
});

it("a busy client covers any keys, and its leases share requests", async () => {
  const sent: string[] = [];
  const kv = new Kvorum({
    urls: cluster.nodes.slice(0, 1).map(({ url }) => url),
    fetch: (url, init) => {
      sent.push(`${new URL(url).pathname} ${new Headers(init?.headers).get("kvorum-session")}`);
      return cluster.fetch(url, init);
    },
  });
  await Promise.all(Array.from({ length: 64 }, (_, at) => kv.put(`warm/${at}`, 1)));
  sent.length = 0;
  await kv.put("warm", 2);
  await kv.put("warm", 3);
  expect(sent.map((one) => one.endsWith(".all"))).toEqual([true, true]);
  sent.length = 0;
  const leases = await Promise.all([1, 2, 3].map(() => kv.lease({ ttl: "1m" })));
  await Promise.all(leases.map((lease, at) => kv.put(`leased/${at}`, at, { lease })));
  expect(await cluster.client().count({ prefix: "leased/" })).toBe(3);
  await Promise.all(leases.map((lease) => lease.revoke()));
  expect(sent).toEqual(Array(3).fill("/v1/multiplex null"));
  expect(await cluster.client().count({ prefix: "leased/" })).toBe(0);
});

it("a transaction with many results stays out of the session, whose other writes then need no row", async () => {
  const sessions: (string | null)[] = [];
  const kv = new Kvorum({
    urls: cluster.nodes.slice(0, 1).map(({ url }) => url),
    fetch: (url, init) => {
      sessions.push(new Headers(init?.headers).get("kvorum-session"));
      return cluster.fetch(url, init);
    },
  });
  await Promise.all(Array.from({ length: 64 }, (_, at) => kv.put(`warm/${at}`, 1)));
  sessions.length = 0;
  for (const length of [10, 11])
    await kv.txn({ then: Array.from({ length }, (_, at) => op.put(`{many}${at}`, at)) });
  expect(sessions.map((session) => session !== null)).toEqual([true, false]);
});
