import { expect, expectTypeOf, it } from "vitest";
import { ClientFixture, problem, type ScriptedResponse } from "../testing/fixture.ts";
import type { Admin, ClientAdmin, ScrubAdmin } from "./admin.ts";

const running = { id: "12", kind: "drain", state: "running", reason: "asked for" };

it("mutations send their fields with an idempotency key", async () => {
  const fixture = new ClientFixture();
  fixture.answer = () => ({ status: 202, body: { operation: "12" } });
  expect(await fixture.settle(fixture.kv.admin.drainNode("n1", { for: "30m" }))).toEqual({ operation: "12" });
  await fixture.settle(fixture.kv.admin.rebalance({ dry_run: true }));
  await fixture.settle(fixture.kv.admin.removeNode("n1", { force: true }));
  expect(
    fixture.received.map(({ what, body, headers }) => [what, body, headers.has("idempotency-key")]),
  ).toEqual([
    ["POST /v1/admin/nodes/n1/drain", '{"for":"30m"}', true],
    ["POST /v1/admin/rebalance?dry_run=true", "{}", true],
    ["DELETE /v1/admin/nodes/n1?force=true", "", false],
  ]);
});

it("a list includes all its pages", async () => {
  const fixture = new ClientFixture();
  fixture.answer = ({ what }) =>
    what.includes("cursor=c1")
      ? { body: { items: [{ id: 2 }], cursor: null } }
      : { body: { items: [{ id: 1 }], cursor: "c1" } };
  expect(await fixture.settle(fixture.kv.admin.listShards({ node: "n1" }))).toEqual([{ id: 1 }, { id: 2 }]);
  expect(fixture.trail).toEqual([
    "n1 GET /v1/admin/shards?node=n1",
    "n1 GET /v1/admin/shards?node=n1&cursor=c1",
  ]);
});

it.each<{ name: string; last: ScriptedResponse; comesTo: object }>([
  { name: "is done", last: { body: { ...running, state: "done" } }, comesTo: { state: "done" } },
  {
    name: "has failed",
    last: { body: { ...running, state: "failed", detail: "n2 is full" } },
    comesTo: { code: "blocked", message: "operation 12 failed: n2 is full" },
  },
  { name: "is not known", last: problem(404, "not_found"), comesTo: { code: "not_found" } },
  { name: "takes too long", last: { body: running }, comesTo: { code: "timeout" } },
])("waitForOperation reports that the operation $name", async ({ last, comesTo }) => {
  const fixture = new ClientFixture({ timeout: "3s" });
  fixture.answer = () => (fixture.nowMs < 1_000 ? { body: running } : last);
  expect(await fixture.settle(fixture.kv.admin.waitForOperation("12"))).toMatchObject(comesTo);
  expect(fixture.nowMs).toBeLessThanOrEqual(3_000);
});

it("kv.admin has the types of all its methods, under each documented name", async () => {
  const fixture = new ClientFixture();
  const { admin } = fixture.kv;
  expectTypeOf(admin).toEqualTypeOf<Admin>();
  expectTypeOf(admin).toEqualTypeOf<ScrubAdmin>();
  expectTypeOf(admin).toEqualTypeOf<ClientAdmin>();
  fixture.answer = () => ({ body: {} });
  const preview = admin.changeSettings({ replicas: 1, dry_run: true });
  expectTypeOf(preview).resolves.toHaveProperty("warnings").toEqualTypeOf<readonly string[]>();
  await fixture.settle(preview);
  await fixture.settle(admin.startScrub());
  await fixture.settle(admin.getScrub());
  await fixture.settle(admin.cancelScrub());
  expect(fixture.received.map(({ what }) => what)).toEqual([
    "PATCH /v1/admin/config?dry_run=true",
    "POST /v1/admin/scrub",
    "GET /v1/admin/scrub",
    "DELETE /v1/admin/scrub",
  ]);
});
