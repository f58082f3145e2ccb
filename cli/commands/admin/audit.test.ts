import { afterEach, beforeEach, expect, it } from "vitest";
import { CliFixture } from "../../testing/fixture.ts";

let fixture: CliFixture;

const record = (id: number) => ({
  id,
  time: "2026-03-01T12:00:00.000Z",
  by: "ci",
  address: "192.0.2.7",
  server: "n1",
  protocol: "http",
  operation: "deleteRange",
  target: "prefix=users/",
  outcome: "unknown",
  code: "timeout",
  count: 7,
});

beforeEach(async () => {
  fixture = await CliFixture.open();
  const pages = [
    { items: [record(3), record(2)], cursor: "2" },
    { items: [record(1)], cursor: null },
  ];
  fixture.respond = () => ({ body: JSON.stringify(pages.shift() ?? { items: [] }) });
});
afterEach(() => fixture.close());

it("sends its filters, follows the cursor and prints one JSON object per record", async () => {
  const times = "--since 2026-03-01T00:00:00Z --until 2026-03-02T00:00:00Z";
  const { code, out, err } = await fixture.kvorum(`audit ${times} --by ci --type data --json`.split(" "));
  expect([code, err]).toEqual([0, ""]);
  expect(out).toBe([3, 2, 1].map((id) => `${JSON.stringify(record(id))}\n`).join(""));
  const url = "/v1/admin/audit?since=1772323200000000&until=1772409600000000&by=ci&type=data&limit=1000";
  expect(fixture.requests.map((request) => request.url.replace(/&timeout=\w+/, ""))).toEqual([
    url,
    `${url}&cursor=2`,
  ]);
});

it("prints a table, and says that --limit has left records out", async () => {
  const { out, err } = await fixture.kvorum(["audit", "--limit", "1"]);
  expect(out.split("\n").map((line) => line.replace(/ +/g, " "))).toEqual([
    "TIME BY ADDRESS SERVER VIA OPERATION OUTCOME COUNT ACTION TARGET",
    "2026-03-01T12:00:00.000Z ci 192.0.2.7 n1 http deleteRange unknown (timeout) 7 - prefix=users/",
    "",
  ]);
  expect([err, fixture.requests.length]).toEqual([expect.stringContaining("raise --limit"), 1]);
});

it("rejects an --until before --since", async () => {
  const words = "audit --since 2026-03-02T00:00:00Z --until 2026-03-01T00:00:00Z".split(" ");
  expect(await fixture.kvorum(words)).toMatchObject({ code: 2, err: expect.stringContaining("is before") });
});
