// @module-tag slow
import { expect, it } from "vitest";
import { idempotencyFindings } from "../../cli/commands/admin/doctor-idempotency.ts";
import { startTestCluster } from "./mod.ts";

it("R69: short-lived clients evict no record of a caller's key, and a shortened retention is reported", async () => {
  await using cluster = await startTestCluster({ nodes: 1, shards: 1 });
  const kv = cluster.client();
  await kv.admin.changeSettings({ idempotency_keep_per_shard: 20 });
  const findings = async () => {
    await cluster.advance("3s");
    return idempotencyFindings(await kv.admin.getCluster());
  };
  const pay = (idempotencyKey: string) => kv.increment("balance", 1, { idempotencyKey });
  await findings();
  await pay("payment-1041");
  for (let i = 0; i < 100; i++) await cluster.client().put("other", "");
  await pay("payment-1041");
  expect((await kv.get("balance"))?.value).toBe("1");
  expect(await findings()).toMatchObject([{ verdict: "ok" }]);

  for (let i = 0; i < 30; i++) await pay(`payment-${i}`);
  expect(await findings()).toMatchObject([
    { verdict: "warning", detail: expect.stringContaining("0 minutes") },
  ]);
  await cluster.advance("25h");
  expect(await findings()).toMatchObject([{ verdict: "ok" }]);
});
