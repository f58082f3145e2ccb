import { afterEach, beforeEach, expect, it } from "vitest";
import { healthyCluster } from "../../testing/documents.ts";
import { CliFixture } from "../../testing/fixture.ts";

let fixture: CliFixture;

beforeEach(async () => {
  fixture = await CliFixture.open();
});
afterEach(() => fixture.close());

function respondWith(document: object): void {
  fixture.respond = () => ({ body: JSON.stringify(document) });
}

it("R106: status and doctor show a mismatch, and status a damaged node", async () => {
  respondWith({
    ...healthyCluster,
    scrub: { mismatch: 1 },
    nodes: { damaged: 1 },
    items: [{ name: "n2", damage: "bad block", labels: {} }],
  });
  expect((await fixture.kvorum(["status"])).out).toMatch(/damaged +n2: bad block.*scrub +1 MISMATCHED/s);
  expect((await fixture.kvorum(["doctor"])).out).toMatch(/^failed +scrub: 1 MISMATCHED/m);
});

it("R106: scrub succeeds only if its own run has checked every shard", async () => {
  const run = {
    id: 1,
    state: "done",
    total: 3,
    checked: 1,
    skipped: 2,
    skips: [{ shard: 0, reason: "why" }],
  };
  const scrub = (changes: object) => {
    respondWith({ id: 1, mismatches: [], reading: [], run: { ...run, ...changes } });
    return fixture.kvorum(["scrub"]);
  };
  expect(await scrub({})).toMatchObject({ code: 5, out: expect.stringMatching(/why\n1 other shard/) });
  expect((await scrub({ state: "cancelled" })).code).toBe(1);
  expect((await scrub({ id: 2, skipped: 0 })).code).toBe(1);
  expect((await fixture.kvorum(["scrub", "shard", "x"])).code).toBe(2);
});
