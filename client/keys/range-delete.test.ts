import { expect, it } from "vitest";
import { ClientFixture, problem } from "../testing/fixture.ts";

const rejected = problem(503, "unavailable", { outcome: "not_applied" });

it("R24: a range delete that fails after a page is unknown, with its count and action", async () => {
  const fixture = new ClientFixture();
  const page = { body: { deleted: 3, cursor: "c", action: "delete-1" } };
  fixture.answer = ({ what }) => (what.includes("cursor") ? rejected : page);
  expect(await fixture.settle(fixture.kv.deleteRange({ prefix: "a" }, { action: "delete-1" }))).toMatchObject(
    {
      code: "unavailable",
      outcome: "unknown",
      deleted: 3,
      action: "delete-1",
      message: expect.stringMatching(/at least 3 keys.*undo and the action "delete-1"/),
    },
  );
});

it("R24: one whose first page is rejected is not applied", async () => {
  const fixture = new ClientFixture();
  fixture.answer = () => rejected;
  expect(await fixture.settle(fixture.kv.deleteRange({ prefix: "a" }))).toMatchObject({
    outcome: "not_applied",
  });
});

it("R24: all attempts at the first page have one action, and their confirmed deletes are counted", async () => {
  const fixture = new ClientFixture();
  const partly = problem(504, "timeout", { outcome: "unknown", deleted_at_least: 5_000 });
  fixture.answer = () => (fixture.received.length === 1 ? partly : rejected);
  const error = await fixture.settle(fixture.kv.deleteRange({ prefix: "a" }));
  const deletes = fixture.received.filter(({ what }) => what.startsWith("DELETE"));
  const actions = [...new Set(deletes.map(({ headers }) => headers.get("kvorum-action")))];
  expect(actions).toEqual([expect.stringMatching(/^delete-[0-9a-f]{12}$/)]);
  expect(fixture.received.length).toBeGreaterThan(1);
  expect(error).toMatchObject({ outcome: "unknown", deleted: 5_000, action: actions[0] });
});

it("R138: a range delete outlasts the client's timeout and an outage, but not its own", async () => {
  const run = (options: object): Promise<unknown> => {
    const fixture = new ClientFixture();
    fixture.answer = ({ atMs }) => {
      if (atMs > 5_000 && atMs < 30_000) return rejected;
      return { body: { deleted: 1, cursor: atMs < 30_000 ? "c" : null }, afterMs: atMs < 30_000 ? 2_000 : 0 };
    };
    return fixture.settle(fixture.kv.deleteRange({ prefix: "a" }, options));
  };
  expect(await run({})).toEqual({ deleted: 4 });
  expect(await run({ timeout: "20s" })).toMatchObject({ outcome: "unknown", deleted: 3 });
});

it.each([
  ["counts a lost page in the key history", {}, { action: "a" }, { deleted: 3 }],
  ["marks its count as a lower bound without history", {}, {}, { deleted: 1, atLeast: true }],
  ["counts no earlier call with its action", { action: "a" }, { action: "a" }, { deleted: 1, atLeast: true }],
  ["trusts no window that starts during the call", {}, { action: "late" }, { deleted: 1, atLeast: true }],
])("R138: a range delete %s", async (_, options, recorded, result) => {
  const fixture = new ClientFixture();
  fixture.answer = ({ what }) => {
    if (fixture.received.length === 1) return { fails: "ECONNRESET" };
    if (what.startsWith("DELETE")) return { body: { deleted: 1, cursor: null, ...recorded }, afterMs: 10 };
    const time = 1e15;
    const earliest = "action" in recorded && recorded.action === "late" ? time - 1 : 1;
    return { body: { items: [{ time }, { time }, { time }], cursor: null, earliest } };
  };
  expect(await fixture.settle(fixture.kv.deleteRange({ prefix: "a" }, options))).toEqual(result);
});
