import { afterEach, beforeEach, expect, it } from "vitest";
import type { ApiType } from "#proto";
import { CliFixture, problem } from "../../testing/fixture.ts";

let fixture: CliFixture;
beforeEach(async () => {
  fixture = await CliFixture.open();
});
afterEach(() => fixture.close());

const key = { keyspace: "default", truncated: false };
const flood = {
  name: "flood",
  stored: false,
  requests_per_s: 2500.4,
  bytes_per_s: 3e6,
  held_per_s: 0,
  rejected_per_s: 12.34,
};
const report: ApiType<"Top"> = {
  window_ms: 60_000,
  reads_per_s: 2000,
  writes_per_s: 500.4,
  keys: [
    { ...key, key: "a\u001b[2J\nb", reads_per_s: 1900, writes_per_s: 0, error_per_s: 70 },
    { ...key, key: { base64: "/wA=" }, reads_per_s: 0, writes_per_s: 0.25, error_per_s: 0 },
  ],
  values: [{ ...key, key: "long", truncated: true, bytes: 1_048_576, operation: "write" }],
  tokens: [{ ...flood, stored: true, address: "10.0.0.7", address_share: 0.94 }],
  sources: ["n1", "n2"],
  missing: ["n3"],
};

it("prints one report into a pipe, with keys as text, the missing processes and the next step", async () => {
  fixture.respond = () => ({ body: JSON.stringify(report) });
  expect((await fixture.kvorum(["top"])).out).toBe(`The last minute on 2 processes: 2000 reads/s, 500 writes/s
Incomplete: no report from n3

Hottest keys
READS/S  WRITES/S  ERROR  KEYSPACE  KEY
   1900         0  ±70.0  default   a\\x1b[2J\\nb
      0      0.25      -  default   base64:/wA=

Largest values
   SIZE  SEEN IN  KEYSPACE  KEY
1.0 MiB  write    default   long…

Busiest tokens
REQUESTS/S  HELD/S  REJECTED/S  BYTES/S  TOKEN  BUSIEST ADDRESS
      2500       0        12.3  2.9 MiB  flood  10.0.0.7 (94 %)

To throttle a token: kvorum tokens set flood --requests-per-s N (or --bytes-per-s N)
`);
  fixture.respond = () => ({ body: JSON.stringify({ ...report, tokens: [flood] }) });
  expect((await fixture.kvorum(["top"])).out).toContain("Only a stored token can be throttled");
});

it("proposes to throttle the token that waits for its share, not the busier one that it slows down", async () => {
  const steady = { ...flood, name: "steady", stored: true, requests_per_s: 50 };
  const tokens = [steady, { ...flood, stored: true, requests_per_s: 35, held_per_s: 30 }];
  fixture.respond = () => ({ body: JSON.stringify({ ...report, tokens }) });
  expect((await fixture.kvorum(["top"])).out).toContain("kvorum tokens set flood ");
});

it("--json prints one report, also on a terminal", async () => {
  fixture.respond = () => ({ body: JSON.stringify(report) });
  const { out } = await fixture.kvorum(["top", "--json", "--limit", "3"], { terminal: true });
  expect([JSON.parse(out), fixture.requests.map(({ url }) => url)]).toEqual([report, ["/v1/top?limit=3"]]);
});

it("a terminal keeps the last report during an outage, and stops when the token is rejected", async () => {
  const views: string[] = [];
  const responses = [{ body: JSON.stringify(report) }, problem(503, "unavailable")];
  fixture.respond = () => responses[views.length] ?? problem(401, "unauthenticated");
  const { code, err } = await fixture.kvorum(["top"], { terminal: true, onOut: (view) => views.push(view) });
  expect(views.map((view) => [view.includes("Not updated"), view.includes("flood")])).toEqual([
    [false, true],
    [true, true],
  ]);
  expect([code, err]).toEqual([1, expect.stringContaining("unauthenticated")]);
});
