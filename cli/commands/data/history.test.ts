import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, beforeEach, expect, it } from "vitest";
import { CliFixture, type MockResponse, problem } from "../../testing/fixture.ts";
import { Bursts } from "./bursts.ts";

const noon = Date.UTC(2020, 2, 1, 12) * 1_000;
const earliest = noon - 600e6;
let fixture: CliFixture;

beforeAll(async () => {
  fixture = await CliFixture.open();
});
afterAll(() => fixture.close());
beforeEach(() => void fixture.requests.splice(0));

/** Serves the pages in turn. The server's clock is years behind the test's. */
function serve(...responses: readonly MockResponse[]): void {
  const left = [...responses];
  const date = new Date(noon / 1_000).toUTCString();
  fixture.respond = ({ url }) => (url === "/healthz" ? { headers: { date } } : (left.shift() ?? {}));
}

function pageOf(items: readonly object[], cursor: string | null = null): MockResponse {
  return { body: JSON.stringify({ items, cursor, earliest }) };
}

const urls = (): string[] => fixture.requests.map(({ url }) => url).filter((url) => url !== "/healthz");

it("--at sends a commit time, and counts a duration from the server's clock", async () => {
  serve();
  await fixture.kvorum(["get", "k", "--at", "10m"]);
  await fixture.kvorum(["scan", "--at", "2020-03-01T13:00:00.000007+01:00"]);
  expect(urls()).toEqual([`/v1/kv/k?at=${noon + 999_000 - 600e6}`, `/v1/scan?prefix=&at=${noon + 7}`]);
});

it("backup --at writes nothing if a keyspace's window lacks the time", async () => {
  const folder = mkdtempSync(join(tmpdir(), "kvorum-cli-"));
  const cluster = { body: '{"cluster_id":"c"}' };
  serve({ body: '{"items":[{"name":"default"},{"name":"app"}]}' }, cluster, {}, problem(410, "compacted"));
  const outcome = await fixture.kvorum(["backup", folder, "--at", String(noon)]);
  const written = readdirSync(folder);
  rmSync(folder, { recursive: true });
  expect([outcome.code, outcome.err, written]).toEqual([1, "kvorum: app: compacted: because\n", []]);
});

it("history prints every page, and says if --since precedes the window", async () => {
  serve(
    pageOf([{ key: "a\n", type: "delete", time: noon + 1, by: "ops", action: "delete-1" }], "c"),
    pageOf([{ key: "a\n", type: "put", time: noon, value: "1" }]),
  );
  expect(await fixture.kvorum(["history", "--prefix", "a", "--since", "1h", "--limit", "5"])).toEqual({
    code: 0,
    out: "2020-03-01T12:00:00.000001Z\tdelete\tops\tdelete-1\ta\\n\n2020-03-01T12:00:00.000000Z\tput\t-\t-\ta\\n\t1\n",
    err: "kvorum: key history starts at 2020-03-01T11:50:00.000000Z; earlier changes are missing\n",
  });
  const selection = `/v1/history?prefix=a&since=${noon + 999_000 - 3_600e6}`;
  expect(urls()).toEqual([`${selection}&limit=5`, `${selection}&limit=4&cursor=c`]);
});

it("history does not warn if the window reaches back to the keyspace's creation", async () => {
  const items = [{ key: "a", type: "delete", time: noon }];
  serve({ body: JSON.stringify({ items, cursor: null, earliest, complete: true }) });
  expect(await fixture.kvorum(["history", "a", "--since", "1h"])).toMatchObject({ code: 0, err: "" });
});

it("R138: history merges the parts of a listing, and repeats a page that fails", async () => {
  const change = (key: string, time: number): object => ({ key, type: "delete", time: noon + time });
  serve(
    { body: JSON.stringify({ items: [change("b", 2)], cursor: "more", earliest, parts: ["part"] }) },
    problem(504, "timeout"),
    pageOf([change("c", 3), change("a", 2), change("c", 0)]),
    pageOf([change("b", 1)]),
  );
  const { code, out } = await fixture.kvorum(["history", "--prefix", ""]);
  const keys = out.split("\n").map((line) => line.split("\t")[4]);
  expect([code, keys.join("")]).toEqual([0, "cabbc"]);
  const cursors = urls().map((url) => /cursor=(.*)/.exec(url)?.[1]);
  expect(cursors).toEqual([undefined, "part", "part", "more"]);
  expect(fixture.requests[0]?.headers["kvorum-parts"]).toBe("1");
});

it("R138: the purge of one key continues with the cursor of its delete", async () => {
  serve(
    { body: '{"deleted":true,"revision":7,"cursor":"~a"}' },
    problem(504, "timeout"),
    { body: '{"deleted":0,"cursor":"~b"}' },
    { body: '{"deleted":0,"cursor":null}' },
    // The notice reads the cluster and its nodes.
    ...Array(2).fill({ body: '{"version":11,"items":[]}' }),
  );
  const { code, out } = await fixture.kvorum(["del", "k", "--purge", "--json"]);
  expect([code, JSON.parse(out)]).toEqual([0, { deleted: true, revision: 7 }]);
  const next = "/v1/scan?start=k&end=k%00&purge=true&cursor=";
  expect(urls().slice(0, 4)).toEqual(["/v1/kv/k?purge=true", `${next}~a`, `${next}~a`, `${next}~b`]);
});

it.each([
  [["history", "k"], "read 0 changes"],
  [["history", "k", "--summary"], "read 0 changes"],
  [["del", "k", "--purge"], "purged 0 pages"],
])("%j shows its progress on a terminal after a second", async (words, text) => {
  fixture.respond = () => {
    fixture.pass(1_000);
    return pageOf([]);
  };
  expect((await fixture.kvorum(words, { terminal: true })).err).toContain(text);
});

it.each([
  [[], "a key or --prefix"],
  [["k", "--prefix", "p"], "a key or --prefix"],
  [["k", "--since", "1h", "--until", "2h"], "is before --since"],
  [["k", "--since", "2020-03-01"], "a time and a zone"],
])("history %j is rejected", async (words, why) => {
  serve();
  expect(await fixture.kvorum(["history", ...words])).toMatchObject({
    code: 2,
    err: expect.stringContaining(why),
  });
  expect(urls()).toEqual([]);
});

it("--summary shows an action before any number of other writes, with the command that reverts it", async () => {
  const puts = Array.from({ length: 90 }, (_, i) => ({
    type: "put",
    by: "app",
    time: noon + (i % 3) * 60e6 + i,
  }));
  const deletes = [9, 5].map((at) => ({ type: "delete", by: "ops", action: "delete-1", time: noon + at }));
  serve(pageOf(puts, "c"), pageOf([], "d"), pageOf(deletes));
  const { out, err } = await fixture.kvorum(["history", "--prefix", "a b", "--summary", "--limit", "1"]);
  expect(out.split("\n")).toEqual([
    "CHANGES  TYPE    BY   ACTION    FIRST                        LAST",
    "      2  delete  ops  delete-1  2020-03-01T12:00:00.000005Z  2020-03-01T12:00:00.000009Z",
    "     30  put     app  -         2020-03-01T12:02:00.000002Z  2020-03-01T12:02:00.000089Z",
    "",
    "To revert an action:",
    "  kvorum undo --prefix 'a b' --since 2020-03-01T12:00:00.000005Z --action delete-1",
    "",
  ]);
  expect(err).toBe("kvorum: 2 smaller bursts are not shown; raise --limit\n");
  expect(urls()[0]).toContain("order=key&values=false");
});

it("a summary keeps its size and its largest burst, however many actions and pauses there are", () => {
  const bursts = new Bursts();
  for (let i = 0; i < 60_000; i++) {
    bursts.add({ type: "put", time: noon + i * 30e6 });
    if (i % 3 === 0) bursts.add({ type: "delete", action: `small-${i}`, time: noon });
    if (i % 100 === 0) bursts.add({ type: "delete", action: "large", time: noon + i });
  }
  const list = bursts.list();
  expect(list.length).toBeLessThan(10_010);
  expect(list.find(({ action }) => action === "large")).toMatchObject({ changes: 600, since: noon });
  expect(list.reduce((sum, { changes }) => sum + changes, bursts.dropped.changes)).toBe(80_600);
});
