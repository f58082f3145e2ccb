import { afterEach, beforeEach, expect, it } from "vitest";
import { healthyCluster } from "../../testing/documents.ts";
import { CliFixture } from "../../testing/fixture.ts";

const time = 1_772_366_400_000_000;
const archive = {
  ...{ id: "5b1c9e0f7a2d", location: "s3://b/p", by: "backup", state: "ok", keyspace: "users" },
  ...{
    restorable: { from: time, to: time + 60e6 },
    lag_ms: 500,
    contact_age_ms: 3_000,
    check_age_ms: 20_000,
  },
  ...{ gaps: [{ from: time + 1e6, to: time + 2e6, reason: "why" }], gap_count: 1, gap_ms: 1_000 },
};
const silent = { ...archive, state: "silent", problem: "its archiver has been silent" };
let fixture: CliFixture;

beforeEach(async () => {
  fixture = await CliFixture.open();
});
afterEach(() => fixture.close());

/** Each GET takes the next list, and the last one repeats. */
function respondWith(...lists: (readonly object[])[]): void {
  fixture.respond = ({ method, url }) => {
    if (/nodes|keyspaces/.test(url)) return { body: '{"items":[]}' };
    const items = method === "GET" && lists.length > 1 ? lists.shift() : lists[0];
    return { body: JSON.stringify({ ...healthyCluster, items, archives: items, cursor: null }) };
  };
}
const changes = () =>
  fixture.requests.filter(({ method }) => method !== "GET").map(({ method, url }) => `${method} ${url}`);

it.each(["archives", "status", "doctor"])(
  "%s shows the range, gaps, check, contact and scope",
  async (command) => {
    respondWith([archive]);
    const { out } = await fixture.kvorum([command]);
    expect(out).toContain("from 2026-03-01T12:00:00.000000Z to 2026-03-01T12:01:00.000000Z");
    for (const text of [
      /only keyspace users/,
      /partial/,
      /gap/,
      /last check +20 s ago/,
      /last contact +3 s ago/,
    ])
      expect(out).toMatch(text);
  },
);

it("doctor warns of a silent archiver", async () => {
  respondWith([archive, silent]);
  expect((await fixture.kvorum(["doctor"])).out).toMatch(
    /^ok +archive: .*\nwarning +archive: .*been silent$/m,
  );
});

it("archives base waits for the base, and ends if the archiver goes silent", async () => {
  const requested = { base_request: time };
  respondWith([archive], [{ ...archive, ...requested }], [archive]);
  expect(await fixture.kvorum(["archives", "base"])).toMatchObject({
    code: 0,
    out: expect.stringContaining("stored a new base"),
  });
  expect(fixture.requests).toHaveLength(4);
  expect(changes()).toEqual(["POST /v1/admin/archives/5b1c9e0f7a2d/base"]);
  respondWith([archive], [{ ...silent, ...requested }]);
  expect((await fixture.kvorum(["archives", "base", archive.id])).code).toBe(5);
});

it("archives changes nothing unless it knows which archive is meant, and its archiver runs", async () => {
  respondWith([silent, { ...archive, id: "aaaaaaaaaaaa" }]);
  const codeOf = async (line: string) => (await fixture.kvorum(["archives", ...line.split(" ")])).code;
  const codes = [
    await codeOf("base"),
    await codeOf("forget"),
    await codeOf("forget 5b"),
    await codeOf(`base ${archive.id}`),
  ];
  expect([codes, changes()]).toEqual([[2, 2, 3, 5], []]);
  expect(await codeOf("forget 5b1c9e0f7a2d4c6e8b3f1a0d9c7e5b42")).toBe(0);
  expect(changes()).toEqual(["DELETE /v1/admin/archives/5b1c9e0f7a2d"]);
});
