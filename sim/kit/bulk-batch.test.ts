import { afterAll, beforeAll, expect, it } from "vitest";
import { startTestCluster, type TestCluster } from "./mod.ts";

interface Result {
  readonly revision?: number;
  readonly deleted?: boolean;
  readonly error?: { readonly code: string };
}

let cluster: TestCluster;

beforeAll(async () => {
  cluster = await startTestCluster({ nodes: 1, shards: 2 });
});
afterAll(async () => {
  await cluster.check();
  await cluster[Symbol.asyncDispose]();
});

async function bulk(ops: readonly object[]): Promise<readonly Result[]> {
  const response = await cluster.fetch(`${cluster.nodes[0]?.url}/v1/batch`, {
    method: "POST",
    headers: { "content-type": "application/json", "kvorum-bulk": "1" },
    body: JSON.stringify({ ops }),
  });
  return ((await response.json()) as { results: readonly Result[] }).results;
}

async function writeRequests(): Promise<number> {
  const text = await (await cluster.fetch(`${cluster.nodes[0]?.url}/metrics`, {})).text();
  return Number(/^kvorum_router_writes_total\S* (\d+)/m.exec(text)?.[1]);
}

it("a bulk batch has one command per shard, and a result for each operation", async () => {
  await bulk(["k3", "gone"].map((key) => ({ put: { key, value: "old" } })));
  const puts = Array.from({ length: 20 }, (_, i) => ({
    put: { key: `k${i}`, value: "new", if_revision: 0 },
  }));
  const before = await writeRequests();
  const results = await bulk([...puts, { delete: { key: "gone" } }]);
  expect((await writeRequests()) - before).toBe(2);
  expect(results.map(({ error, deleted }) => error?.code ?? deleted ?? "put")).toEqual([
    ...puts.map((_, i) => (i === 3 ? "precondition_failed" : "put")),
    true,
  ]);
});

it("a bulk batch with a repeated key, a read or an invalid operation runs like any other", async () => {
  const put = (value: string, more = {}): object => ({ put: { key: "a", value, ...more } });
  const conflict = { error: { code: "precondition_failed" } };
  expect(await bulk([put("1"), put("2", { if_revision: 0 })])).toMatchObject([{}, conflict]);
  expect(await bulk([{ get: { key: "a" } }])).toMatchObject([{ value: "1" }]);
  expect(await bulk([put("3", { ttl: "0" })])).toMatchObject([{ error: { code: "bad_parameter" } }]);
  expect(await bulk([])).toEqual([]);
});
