import { expect, it } from "vitest";
import { Leaders } from "./leaders.ts";
import type { Reply } from "./transport/http.ts";

/** Makes `calls` calls, `gapMs` apart. @returns how often the routes were requested */
function fetches(calls: number, gapMs: number): number {
  let [nowMs, count] = [0, 0];
  const get = () => {
    count += 1;
    return new Promise<Reply>(() => {});
  };
  const leaders = new Leaders({ addresses: 3, nowMs: () => nowMs, get });
  for (; calls > 0; calls--, nowMs += gapMs) leaders.routeOf({ path: "/v1/kv/a" }, nowMs);
  return count;
}

it("fetches the routes of a client with few calls once per 500 of them", () => {
  expect(fetches(503, 1_000)).toBe(1);
  expect(fetches(504, 1_000)).toBe(2);
});

it("fetches no routes for a short script, but for a few calls a second", () => {
  expect([fetches(49, 10), fetches(50, 10)]).toEqual([0, 1]);
  expect([fetches(3, 1_000), fetches(4, 400)]).toEqual([0, 1]);
});

it("fetches the routes of a busy client every ten seconds", () => {
  expect(fetches(25_000, 1)).toBe(3);
});

/** A client that knows two shards, which n1 and n2 lead. The second starts at `boundary`. */
async function withRoutes(partition: string, boundary: string): Promise<Leaders> {
  const shards = [
    { start: "", leader: "n1", voters: [] },
    { start: btoa(boundary), leader: "n2", voters: [] },
  ];
  const body = new TextEncoder().encode(JSON.stringify({ partition, slots: 256, shards }));
  const get = async (_path: string, at = 0): Promise<Reply> => ({
    status: 200,
    headers: new Headers({ "kvorum-served-by": `n${at + 1}` }),
    body,
  });
  const leaders = new Leaders({ addresses: 2, nowMs: () => 0, get });
  for (let calls = 0; calls < 50; calls++) leaders.routeOf({ path: "/v1/count?prefix=a" }, 0);
  await expect.poll(() => leaders.routeOf({ path: "/v1/kv/a" }, 0)?.at).toBeDefined();
  return leaders;
}

const severalKeys = [
  { path: "/v1/scan?prefix=m%2Fa", at: 1 },
  { path: "/v1/scan?start=a&end=z", at: 0 },
  { path: "/v1/count?prefix=z", at: 1 },
  { path: "/v1/txn", routingKey: "m%2F", at: 1 },
  { path: "/v1/txn", routingKey: "m", at: 0 },
];

it.each(severalKeys)("in a range keyspace, $path starts at the leader of its first key", async (request) => {
  const leaders = await withRoutes("range", "m/");
  expect(leaders.routeOf(request, 0)?.at).toBe(request.at);
});

it("in a hash keyspace, a range has no leader, and a transaction has that of its first key", async () => {
  const leaders = await withRoutes("hash", "\0\x80");
  for (const request of severalKeys) {
    const home = request.routingKey && leaders.routeOf({ path: `/v1/kv/${request.routingKey}` }, 0);
    expect(leaders.routeOf(request, 0)?.shard).toBe(home ? home.shard : undefined);
  }
});

it("after a leader has moved, fetches the routes, and identifies only the addresses that it does not know", async () => {
  const body = new TextEncoder().encode('{"partition":"range","shards":[{"start":"","leader":"n1"}]}');
  const requests: string[] = [];
  const get = (path: string, at = 0): Promise<Reply> => {
    requests.push(`${at}${path}`);
    const headers = new Headers({ "kvorum-served-by": `n${at + 1}` });
    return Promise.resolve({ status: 200, headers, body });
  };
  let nowMs = 0;
  const leaders = new Leaders({ addresses: 3, nowMs: () => nowMs, get });
  const route = () => leaders.routeOf({ path: "/v1/kv/a" }, nowMs);
  for (let calls = 0; calls < 50; calls++) route();
  await expect.poll(() => route()?.at).toBe(0);
  leaders.onWritten(route()!, "n2");
  leaders.onUnreachable(2);
  requests.length = 0;
  nowMs = 2_000;
  expect(route()?.at).toBe(1);
  await expect.poll(() => requests).toEqual(["0/v1/routes", "2/readyz"]);
});

it("learns no leader from a transaction, which another shard may have served", async () => {
  const leaders = await withRoutes("range", "m/");
  leaders.onWritten(leaders.routeOf({ path: "/v1/txn", routingKey: "a" }, 0)!, "n2");
  expect(leaders.routeOf({ path: "/v1/kv/a" }, 0)?.at).toBe(0);
  leaders.onWritten(leaders.routeOf({ path: "/v1/kv/a" }, 0)!, "n2");
  expect(leaders.routeOf({ path: "/v1/kv/a" }, 0)?.at).toBe(1);
});

it("learns no leader from a put with a lease, which the lease's shard has served", async () => {
  const leaders = await withRoutes("range", "m/");
  const leased = { method: "PUT", path: "/v1/kv/a", query: { lease: "id" } };
  leaders.onWritten(leaders.routeOf(leased, 0)!, "n2");
  expect(leaders.routeOf(leased, 0)?.at).toBe(0);
});

it("sends reads, but no writes or leader reads, to the followers of a saturated leader (R125)", async () => {
  const shards = [{ start: "", leader: "n1", voters: ["n1", "n2", "n3"] }];
  const body = new TextEncoder().encode(JSON.stringify({ partition: "range", shards }));
  let nowMs = 0;
  const get = async (_path: string, at = 0): Promise<Reply> => ({
    status: 200,
    headers: new Headers({ "kvorum-served-by": `n${at + 1}` }),
    body,
  });
  const leaders = new Leaders({ addresses: 3, nowMs: () => nowMs, get });
  const addressesOf = async (request: object): Promise<number[]> => {
    const used = new Set<number>();
    for (let call = 0; call < 500; call++, nowMs += 10) {
      const route = leaders.routeOf({ path: "/v1/kv/a", ...request }, nowMs);
      await Promise.resolve();
      if (route?.at === undefined) continue;
      used.add(route.at);
      leaders.onResponse(route, route.at, new Headers(route.at === 0 ? { "kvorum-saturated": "true" } : {}));
    }
    return [...used].sort();
  };
  expect(await addressesOf({ method: "GET" })).toEqual([0, 1, 2]);
  expect(await addressesOf({ method: "PUT" })).toEqual([0]);
  expect(await addressesOf({ method: "GET", query: { consistency: "leader" } })).toEqual([0]);
});
