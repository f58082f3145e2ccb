import { afterAll, beforeAll, expect, it } from "vitest";
import { CliFixture, type MockResponse, type Outcome, problem } from "../../testing/fixture.ts";

let fixture: CliFixture;
beforeAll(async () => {
  fixture = await CliFixture.open();
});
afterAll(() => fixture.close());

const ok = (body: object): MockResponse => ({ body: JSON.stringify(body) });
const recorded = { action: "a", since: 20, until: 30 };
const change = { time: 1e15 };
const down = problem(503, "unavailable", { outcome: "not_applied" });

/** The last response is repeated. */
function del(flags: readonly string[], ...responses: (MockResponse | "hang up")[]): Promise<Outcome> {
  let next = 0;
  fixture.respond = () => responses[Math.min(next++, responses.length - 1)] ?? down;
  return fixture.kvorum(["del", "--prefix", "a/", "--yes", ...flags]);
}

it("R138: after a lost response, the count and the undo cover the deletes of that page", async () => {
  const history = [
    ok({ items: [change, change], earliest: 1, cursor: "h" }),
    ok({ items: [change], earliest: 1 }),
  ];
  expect(await del([], "hang up", ok({ deleted: 1, cursor: null, ...recorded }), ...history)).toEqual({
    code: 0,
    out: "deleted 3 keys\n",
    err: expect.stringMatching(/^To undo this: kvorum undo --prefix a\/ --action delete-\w+\n$/),
  });
});

it.each([
  ["the keyspace keeps no history", {}, down],
  ["the history has dropped the first deletes", recorded, ok({ items: [{ time: 30 }], earliest: 25 })],
  ["it has dropped some of the lost page", recorded, ok({ items: [{ time: 9 }, { time: 20 }], earliest: 8 })],
  ["the history cannot be read", recorded, problem(403, "forbidden")],
])("R138: the count is marked as a lower bound if %s", async (_, fields, history) => {
  const responses = ["hang up", ok({ deleted: 1, cursor: null, ...fields }), history] as const;
  expect(await del([], ...responses)).toMatchObject({ code: 0, out: "deleted at least 1 key\n" });
  expect(JSON.parse((await del(["--json"], ...responses)).out)).toMatchObject({ deleted: 1, at_least: true });
});

it("R138: it goes on through an outage, and a page of the purge leaves the count exact", async () => {
  const first = ok({ deleted: 2, cursor: "c" });
  const responses = [first, down, down, ok({ deleted: 1, cursor: "~p" }), "hang up"] as const;
  expect(await del(["--purge"], ...responses, ok({ deleted: 0, cursor: null }))).toMatchObject({
    code: 0,
    out: "deleted 3 keys, and erased the history of the prefix\n",
  });
});

it("R24: a final failure counts what failed requests have confirmed, as a lower bound", async () => {
  const partly = problem(504, "timeout", { outcome: "unknown", deleted_at_least: 5 });
  expect(await del([], ok({ deleted: 2, cursor: "c" }), partly, down)).toMatchObject({
    code: 6,
    err: expect.stringContaining("at least 7 keys were deleted before the failure"),
  });
});
