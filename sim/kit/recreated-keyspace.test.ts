import { expect, it } from "vitest";
import { startTestCluster } from "./mod.ts";

it("replays a transaction after one of its keyspaces was deleted and created again (R22)", async () => {
  await using cluster = await startTestCluster({ nodes: 1, shards: 1 });
  const send = (method: string, path: string, body?: object): Promise<Response> =>
    cluster.fetch(`${cluster.nodes[0]!.url}/v1${path}`, {
      method,
      headers: {
        ...(body && { "content-type": "application/json" }),
        ...(path === "/txn" && { "idempotency-key": "once" }),
      },
      ...(body && { body: JSON.stringify(body) }),
    });
  const create = async (): Promise<void> => {
    expect((await send("POST", "/admin/keyspaces", { name: "other", shards: 1 })).status).toBe(201);
    await cluster.advance("2s");
  };
  // The other keyspace has only a condition, so the replay needs no result from it.
  const txn = {
    if: [{ keyspace: "other", key: "a", exists: false }],
    then: [{ increment: { key: "n", by: 1 } }],
  };
  await create();
  const first = await send("POST", "/txn", txn);
  expect(first.status).toBe(200);
  expect((await send("DELETE", "/admin/keyspaces/other")).ok).toBe(true);
  await cluster.advance("2s");
  await create();

  expect(await (await send("POST", "/txn", txn)).json()).toEqual(await first.json());
});
