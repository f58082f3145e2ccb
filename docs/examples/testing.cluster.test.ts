// @module-tag slow
import { op } from "kvorum";
import { startTestCluster } from "kvorum/testing";
import { expect, it } from "vitest";

it("keeps a write when its leader dies", async () => {
  await using cluster = await startTestCluster();
  const kv = cluster.client();
  await kv.put("orders/1", "paid");

  const leader = await cluster.leaderOf("orders/1");
  await leader.kill();

  const order = await kv.get("orders/1");
  expect(order?.value).toBe("paid");
  await cluster.check();
});

it("expires a session after its TTL", async () => {
  await using cluster = await startTestCluster();
  const kv = cluster.client();
  await kv.put("sessions/7", { user: "ada" }, { ttl: "30m" });

  await cluster.advance("29m");
  expect(await kv.get("sessions/7")).not.toBeNull();
  await cluster.advance("1m");
  expect(await kv.get("sessions/7")).toBeNull();
});

it("counts each visit once on a lossy network", async () => {
  await using cluster = await startTestCluster({ seed: 7 });
  const kv = cluster.client({ timeout: "1m" });
  const heal = cluster.network({ drop: 0.2, delay: "20ms" });
  for (let visit = 1; visit <= 20; visit++) {
    if (visit === 10) await (await cluster.leaderOf("visits")).kill({ loseUnsynced: true });
    expect((await kv.increment("visits")).value).toBe(visit);
  }
  heal();
  await cluster.check();
});

it("rejects a write without a quorum", async () => {
  await using cluster = await startTestCluster();
  const [n1, n2, n3] = cluster.nodes;
  const alone = cluster.client({ urls: n1!.url, timeout: "2s" });

  const heal = cluster.partition([n1!], [n2!, n3!]);
  await expect(alone.put("a", 1)).rejects.toMatchObject({ name: "KvorumError", retryable: true });
  heal();
  expect(await alone.put("a", 2)).toMatchObject({ ok: true });
});

it("sends a reminder after a day", async () => {
  await using cluster = await startTestCluster();
  const reminders = cluster.client().queue("reminders");
  const sent: string[] = [];
  const stop = new AbortController();
  const worker = reminders.work((job) => sent.push(job.id), { signal: stop.signal });
  await reminders.add("renew", { id: "ada", delay: "1d" });

  await cluster.advance("23h");
  expect(sent).toEqual([]);
  await cluster.advance("1h");
  expect(sent).toEqual(["ada"]);
  stop.abort();
  await worker;
});

it("serves plain HTTP requests", async () => {
  await using cluster = await startTestCluster({ nodes: 1 });
  const [node] = cluster.nodes;
  await cluster.fetch(`${node!.url}/v1/kv/greeting`, { method: "PUT", body: "hello" });
  const response = await cluster.fetch(`${node!.url}/v1/kv/greeting`);
  expect(await response.text()).toBe("hello");
});

it("keeps the total of two accounts when a leader dies", async () => {
  await using cluster = await startTestCluster();
  const kv = cluster.client({ timeout: "1m" });
  const transfer = () =>
    kv.txn({ then: [op.increment("accounts/ada", -5), op.increment("accounts/bob", 5)] });
  const leader = await cluster.leaderOf("accounts/bob");
  await Promise.all([transfer(), transfer(), leader.kill()]);

  expect((await kv.get("accounts/ada"))?.value).toBe("-10");
  expect((await kv.get("accounts/bob"))?.value).toBe("10");
  await cluster.check();
});
