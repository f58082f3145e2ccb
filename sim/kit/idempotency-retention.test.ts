// @module-tag slow
import { expect, it } from "vitest";
import { startTestCluster } from "./mod.ts";

it("R69: short-lived clients evict no record of a caller's key, and a shortened retention is reported", async () => {
  await using cluster = await startTestCluster({ nodes: 1, shards: 1 });
  const kv = cluster.client();
  await kv.admin.changeSettings({ idempotency_keep_per_shard: 20 });
  const retention = async () => {
    await cluster.advance("3s");
    return (await kv.admin.getCluster()).idempotency;
  };
  const pay = (idempotencyKey: string) => kv.increment("balance", 1, { idempotencyKey });
  await retention();
  await pay("payment-1041");
  for (let i = 0; i < 100; i++) await cluster.client().put("other", "");
  await pay("payment-1041");
  expect((await kv.get("balance"))?.value).toBe("1");
  expect(await retention()).toEqual({ checked: 1, shortened: 0, window_ms: 86_400_000 });

  for (let i = 0; i < 30; i++) await pay(`payment-${i}`);
  expect(await retention()).toMatchObject({ shortened: 1, window_ms: expect.closeTo(0, -5) });
  await cluster.advance("25h");
  expect(await retention()).toEqual({ checked: 1, shortened: 0, window_ms: 86_400_000 });
});
