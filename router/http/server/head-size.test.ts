import { expect, it, onTestFinished } from "vitest";
import { httpFixtures } from "../testing/fixture.ts";

const createFixture = httpFixtures(onTestFinished);
/** nginx's default `proxy_buffer_size`, less the status line and the connection's own headers. */
const headBytesMax = 4_096 - 200;
const many = Array.from({ length: 1_000 }, (_, i) => 1_000_000 + i);
/** Request headers that the response echoes or that add to it, each as long as it may be. */
const headers = {
  origin: `https://${"o".repeat(292)}`,
  "x-request-id": "r".repeat(128),
  "kvorum-trace": "1",
};

function serve() {
  const fixture = createFixture({ corsOrigins: ["*"] });
  const served = { shards: many, nodes: many };
  fixture.onScan = () => ({ kind: "scanned", items: [], clockMicros: 99, ...served });
  fixture.onRangeDelete = () => ({ kind: "range_deleted", deleted: 0, ...served });
  fixture.onRead = () => {
    const id = many[fixture.reads.length - 1] ?? 0;
    return { kind: "absent", shard: id, servedBy: id, attempts: 1 };
  };
  fixture.onWatch = (listener) => {
    listener.started({ shards: many, resume: () => {}, close: () => {} });
    listener.event({ kind: "progress", ready: false }, "token");
    listener.ended("unavailable", "the test is over");
  };
  return fixture.server;
}

function bytesOf(fields: object): number {
  return Object.entries(fields).reduce((sum, [name, value]) => sum + `${name}: ${value}\r\n`.length, 0);
}

it.each([
  { method: "GET", url: "/v1/scan" },
  { method: "DELETE", url: "/v1/scan?prefix=a" },
  { method: "GET", url: "/v1/watch?prefix=a" },
  { method: "POST", url: "/v1/batch", payload: { ops: many.map((id) => ({ get: { key: `k${id}` } })) } },
] as const)("$method $url over 1,000 shards and nodes has a head below 4 KiB", async (request) => {
  const response = await serve().inject({ ...request, headers });
  expect(response.statusCode).toBe(200);
  expect(bytesOf(response.headers)).toBeLessThan(headBytesMax);
  expect(response.headers).toMatchObject({
    "kvorum-shard": many.slice(0, 57).join(", "),
    "kvorum-shard-count": "1000",
  });
});

it.each([
  {
    name: "the longest list of headers",
    more: { "access-control-request-headers": "h".repeat(2_048) },
    status: 204,
  },
  { name: "a longer list", more: { "access-control-request-headers": "h".repeat(5_000) }, status: 431 },
  { name: "an overlong origin", more: { origin: `https://${"o".repeat(5_000)}` }, status: 403 },
])("a preflight with $name has a head below 4 KiB", async ({ more, status }) => {
  const response = await serve().inject({
    method: "OPTIONS",
    url: "/v1/kv/k",
    headers: { ...headers, ...more },
  });
  expect(response.statusCode).toBe(status);
  expect(bytesOf(response.headers)).toBeLessThan(headBytesMax);
});
