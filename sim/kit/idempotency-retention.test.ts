// @module-tag slow
import { expect, it } from "vitest";
import { startTestCluster } from "./mod.ts";

it("R69: a caller's key lasts for the whole retention, and past the limit a new one is rejected", async () => {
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
  await expect(pay("payment-1041")).rejects.toMatchObject({
    code: "idempotency_expired",
    outcome: "committed",
  });
  expect(await retention()).toEqual({ checked: 1, shortened: 0, window_ms: 86_400_000 });

  await kv.admin.changeSettings({ max_idempotency_keys_per_shard: 62 });
  await retention();
  await expect(pay("one-too-many")).rejects.toMatchObject({
    code: "too_many_idempotency_keys",
    outcome: "not_applied",
    message: expect.stringContaining("max_idempotency_keys_per_shard"),
  });
  expect(await pay("payment-29")).toMatchObject({ value: 31 });
  expect(await cluster.client().increment("balance")).toMatchObject({ value: 32 });
  await cluster.advance("25h");
  expect(await pay("one-too-many")).toMatchObject({ value: 33 });
});
