// @module-tag slow
import { afterEach, beforeEach, expect, it } from "vitest";
import { KvorumError, op, when } from "#client";
import { startTestCluster, type TestCluster } from "./mod.ts";

let cluster: TestCluster;

beforeEach(async () => {
  cluster = await startTestCluster({ shards: 4 });
});

afterEach(async () => {
  await cluster.check();
  await cluster[Symbol.asyncDispose]();
});

async function send(method: string, path: string, body?: object): Promise<{ status: number; text: string }> {
  const init = {
    method,
    headers: { "content-type": "application/json" },
    body: body && JSON.stringify(body),
  };
  const response = await cluster.fetch(`${cluster.nodes[0]?.url}/v1/${path}`, init as RequestInit);
  return { status: response.status, text: await response.text() };
}

it("the client's lease outlives its TTL, and its revocation deletes its keys", async () => {
  const kv = cluster.client();
  const lease = await kv.lease({ ttl: "3s" });
  await kv.put("a", 1, { lease });
  expect(await kv.put("a", 2, { lease, ifAbsent: true })).toMatchObject({ ok: false });
  expect(
    await kv.txn({ if: [when.lease(lease)], then: [op.put("b", 1, { lease }), op.get("a")] }),
  ).toMatchObject({
    succeeded: true,
    results: [{ ok: true }, { lease: lease.id }],
  });
  await cluster.advance("10s");
  expect(lease.lost.aborted).toBe(false);
  expect(await kv.get("a")).toMatchObject({ value: 1, lease: lease.id });
  expect(JSON.parse((await send("GET", `leases/${lease.id}`)).text)).toMatchObject({
    ttl_ms: 3_000,
    keys: ["a", "b"].map((key) => ({ keyspace: "default", key })),
  });
  await lease.revoke();
  expect(lease.lost.aborted).toBe(true);
  expect(await kv.getMany(["a", "b"])).toEqual([null, null]);
  expect(await kv.txn({ if: [when.lease(lease)], then: [op.put("c", 1)] })).toMatchObject({
    succeeded: false,
  });
  await expect(kv.put("a", 1, { lease })).rejects.toMatchObject({
    code: "no_such_lease",
    outcome: "not_applied",
  });
});

it("a holder that cannot reach the cluster signals the loss while its lease is still alive", async () => {
  const [, , isolated] = cluster.nodes;
  if (isolated === undefined) throw new Error("no third node");
  const lease = await cluster.client({ urls: isolated.url }).lease({ ttl: "6s" });
  let isLost = false;
  lease.lost.addEventListener("abort", () => {
    isLost = true;
  });
  await isolated.kill();
  while (!isLost) await cluster.advance("100ms");
  expect((await send("GET", `leases/${lease.id}`)).status).toBe(200);
  while ((await send("GET", `leases/${lease.id}`)).status !== 404) await cluster.advance("200ms");
});

it("a revocation by another client is signalled at the next renewal", async () => {
  const lease = await cluster.client().lease({ ttl: "3s" });
  expect(await send("DELETE", `leases/${lease.id}`)).toEqual({ status: 200, text: '{"deleted":true}' });
  await cluster.advance("1500ms");
  expect(KvorumError.is(lease.lost.reason, "no_such_lease")).toBe(true);
});

it("R66: a lock and a lease reject an idempotency key, which would replay another holder's", async () => {
  const options = { ttl: "9s", idempotencyKey: "shared" } as const;
  const kv = cluster.client();
  const rejected = { code: "bad_parameter", message: expect.stringContaining("idempotencyKey") };
  await expect(kv.lock("job", options)).rejects.toMatchObject(rejected);
  await expect(kv.lease(options)).rejects.toMatchObject(rejected);
  expect(await kv.get("job")).toBeNull();
});

it("lists leases in pages, omits their keys from backups, and rejects bad requests by name", async () => {
  const ids: string[] = [];
  for (let i = 0; i < 5; i++) ids.push(JSON.parse((await send("POST", "leases", { ttl: "1h" })).text).id);
  const listed: string[] = [];
  for (let query = "limit=2"; query !== "";) {
    const { items, cursor } = JSON.parse((await send("GET", `leases?${query}`)).text);
    listed.push(...items.map(({ id }: { id: string }) => id));
    query = cursor === null ? "" : `limit=2&cursor=${cursor}`;
  }
  expect(listed).toEqual(ids.toSorted());

  const [lease] = ids;
  const kv = cluster.client();
  await Promise.all([kv.put("{t}leased", 1, { lease }), kv.put("{t}plain", 1)]);
  const saved: string[] = [];
  for (let part: string | undefined; part !== "";) {
    const lines = (await send("GET", `backup?part=${part ?? ""}`)).text
      .trim()
      .split("\n")
      .map((line) => JSON.parse(line));
    saved.push(...lines.flatMap(({ key }) => key ?? []));
    part = lines[0].end;
  }
  expect(saved).toEqual(["{t}plain"]);

  const rejected: readonly [string, string, object | undefined, string][] = [
    ["POST", "leases", {}, "ttl"],
    ["POST", "leases", { ttl: "999ms" }, "at least 1000ms"],
    ["POST", "leases", { ttl: "1s", id: 7 }, "unknown"],
    ["GET", "leases/7", undefined, "id of a lease"],
    ["GET", "leases?cursor=x", undefined, "cursor"],
    ["PUT", `kv/a?lease=${lease}&ttl=1s`, {}, "cannot be combined"],
    ["PUT", "kv/a?lease=", {}, "id of a lease"],
    ["POST", "txn", { then: [{ put: { key: "a", value: "", lease, ttl: "1s" } }] }, "cannot be combined"],
    ["POST", "txn", { if: [{ lease, key: "a" }] }, "if[0]"],
  ];
  for (const [method, path, body, text] of rejected)
    expect(await send(method, path, body)).toEqual({ status: 400, text: expect.stringContaining(text) });
  expect(await kv.get("a")).toBeNull();
});
