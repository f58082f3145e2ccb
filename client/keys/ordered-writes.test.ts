import { expect, it } from "vitest";
import type { Kvorum } from "../kvorum.ts";
import { op } from "../requests/operations.ts";
import { ClientFixture } from "../testing/fixture.ts";

it("R122: each write of a series has its own timeout", async () => {
  const f = new ClientFixture({ urls: "http://n1", timeout: 2_000, retry: false, leaderRouting: false });
  const results = [{ revision: 2 }, { revision: 3 }];
  f.answer = ({ what }) =>
    what.includes("/batch") ? { body: { results }, afterMs: 400 } : { body: { revision: 1 }, afterMs: 1_900 };
  const putAt = (ms: number) => new Promise<void>((go) => f.after(ms, go)).then(() => f.kv.put("k", ms));
  expect(await f.settle(Promise.allSettled([0, 100, 1_700].map(putAt)))).toMatchObject([
    { value: { revision: 1 } },
    { reason: { code: "timeout", outcome: "unknown" } },
    { value: { revision: 3 } },
  ]);
});

it.each<[string, (kv: Kvorum) => Promise<unknown>]>([
  ["txn", (kv) => kv.txn({ then: [op.put("dead", 1), op.put("shared", 1)] })],
  ["batch", (kv) => kv.batch([op.put("dead", 1), op.put("shared", 1)])],
])("R122: a put waits behind a %s on a dead shard only if they share a key", async (_, write) => {
  const f = new ClientFixture({ urls: "http://n1", retry: false, leaderRouting: false });
  f.answer = ({ body }) => (body.includes("dead") ? "silence" : { body: { revision: 1 }, afterMs: 1 });
  const stuck = write(f.kv).catch(() => f.nowMs);
  const putAt = (ms: number, key: string) =>
    new Promise<void>((go) => f.after(ms, go))
      .then(() => f.kv.put(key, 1, { timeout: "1m" }))
      .then(() => f.nowMs);
  const endsMs = await f.settle(Promise.all([stuck, putAt(100, "shared"), putAt(200, "healthy")]));
  expect(endsMs).toEqual([10_000, 10_001, 201]);
});
