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
  const actions = [...new Set(fixture.received.map(({ headers }) => headers.get("kvorum-action")))];
  expect(actions).toEqual([expect.stringMatching(/^delete-[0-9a-f]{12}$/)]);
  expect(fixture.received.length).toBeGreaterThan(1);
  expect(error).toMatchObject({ outcome: "unknown", deleted: 5_000, action: actions[0] });
});
