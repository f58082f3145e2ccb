// @module-tag slow
/** The election in a split's child whose quorum needs a node without its data. */
import { randomBytes } from "node:crypto";
import { expect, it } from "vitest";
import { shardsOf } from "../support/client/admin.ts";
import { Cluster } from "../support/launcher/cluster.ts";
import { testScope } from "../support/launcher/test-scope.ts";
import { until } from "../support/wait.ts";

const scope = testScope();

it("a node that passed a split by a snapshot completes the child's quorum (R5)", async () => {
  const cluster = await Cluster.startHealthy({
    folder: scope.folder(),
    shards: 1,
    // Versions would make the shard as large as its log, which n3 could then still receive.
    hasHistory: false,
    defer: (end) => scope.defer(end),
  });
  const [n1, n2, n3] = [cluster.member("n1"), cluster.member("n2"), cluster.member("n3")];
  const put = async (key: string, body: string | Buffer) => {
    const reply = await n2.client.call("PUT", `/v1/kv/${key}?timeout=30s`, { body, timeoutMs: 40_000 });
    expect(reply.status, reply.body.toString()).toBe(200);
  };
  const keys = Array.from({ length: 20 }, (_, i) => `key-${i}`);
  for (const key of keys) await put(key, key);
  const { id } = (await cluster.shards())[0]!;

  await n3.kill();
  await until("n3 is suspected", async () => {
    const reply = await n2.client.call("GET", "/v1/admin/nodes/n3");
    return reply.status === 200 && JSON.parse(reply.body.toString()).liveness !== "up";
  });
  // The log is compacted past the end of n3's: it is kept for a suspect only up to the shard's size (R9).
  for (let i = 0; i < 96; i++) await put("large", randomBytes(2 ** 18));
  await until("the shard has split", async () => {
    if ((await shardsOf(n2.client)).length > 1) return true;
    await n2.client.call("POST", `/v1/admin/shards/${id}/split`, {
      body: JSON.stringify({ ways: 2 }),
      headers: { "Content-Type": "application/json" },
    });
    return false;
  });
  for (const key of keys) await put(key, `${key} again`);
  await n1.kill();
  n3.start();

  for (const key of keys) {
    const reply = await until(`${key} is readable`, async () => {
      const response = await n2.client.call("GET", `/v1/kv/${key}`);
      return response.status === 200 && response;
    });
    expect(reply.body.toString()).toBe(`${key} again`);
    await put(key, "written without n1");
  }
  expect(await n3.metric("kvorum_raft_snapshots_installed_total")).toBeGreaterThan(1);
});
