import { afterEach, beforeEach, expect, it } from "vitest";
import { CliFixture, type MockResponse } from "../../testing/fixture.ts";

let fixture: CliFixture;

beforeEach(async () => {
  fixture = await CliFixture.open();
});
afterEach(() => fixture.close());

const ok = (body: unknown, status = 200): MockResponse => ({ status, body: JSON.stringify(body) });
const items = [
  { name: "n1", liveness: "up" },
  { name: "n2", liveness: "down" },
];
const running = (done: number) => ({ state: "running", done_bytes: done, total_bytes: 4096 });
const node = (bytes: number, compaction: object | null) => ({
  disk: { total_bytes: bytes, wal_bytes: 2048 },
  compaction,
});

/** Each request for a node returns the next of these states; the last one repeats. */
function serving(...states: readonly object[]): void {
  let seen = 0;
  fixture.respond = ({ method, url }) => {
    if (method === "POST") return ok(running(0), 202);
    return ok(url === "/v1/admin/nodes" ? { items } : states[Math.min(seen++, states.length - 1)]);
  };
}

const posts = (): string[] =>
  fixture.requests.filter(({ method }) => method === "POST").map(({ url }) => url);

it("compacts the nodes that are not down, with progress, through a moment without a response", async () => {
  serving(node(8192, null), node(8192, running(1024)), { disk: null }, node(1024, { state: "done" }));
  expect(await fixture.kvorum(["compact"])).toMatchObject({
    code: 0,
    out: "n1: compacted; 8.0 KiB before, 1.0 KiB now\n",
    err: "n2: skipped, because it is down\nn1: 0 B of 4.0 KiB compacted\nn1: 1.0 KiB of 4.0 KiB compacted\n",
  });
  expect(posts()).toEqual(["/v1/admin/nodes/n1/compact"]);
});

it.each([
  ["n3", "node n3 not found"],
  ["n2", "n2 is down"],
])("starts nothing if one name is %s", async (name, message) => {
  serving(node(1, null));
  expect(await fixture.kvorum(["compact", "n1", name])).toMatchObject({
    code: 1,
    err: expect.stringContaining(message),
  });
  expect(posts()).toEqual([]);
});

it.each([
  [node(1, null), "n1: the node restarted before it finished"],
  [node(1, { state: "failed", error: "no space" }), "n1: no space"],
  [{ disk: null }, "n1 does not respond"],
])("fails if the node reports %j", async (state, message) => {
  serving(state);
  const { code, err } = await fixture.kvorum(["compact", "n1"]);
  expect(code).not.toBe(0);
  expect(err).toContain(message);
});

it("nodes show lists what the disk holds", async () => {
  serving({ name: "n1", ...node(8192, running(1024)) });
  const { out } = await fixture.kvorum(["nodes", "show", "n1"]);
  expect(out).toMatch(
    /^disk +8\.0 KiB$[\s\S]*^ {2}wal +2\.0 KiB$[\s\S]*^compaction +1\.0 KiB of 4\.0 KiB compacted$/m,
  );
});
