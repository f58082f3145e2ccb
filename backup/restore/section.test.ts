import { expect, it } from "vitest";
import { batchesIn, type SavedRows } from "./section.ts";

it("takes batches from a bounded number of shards in turn, and closes those at a stop (R81)", async () => {
  const open = new Set<string>();
  const shardOf = (keyspace: string, batches: number) =>
    async function* (): AsyncIterable<SavedRows | undefined> {
      open.add(keyspace);
      try {
        for (let i = 0; i < batches; i++)
          yield* [{ keyspace, rows: [{ key: `k${i}`, value: "", revision: 1 }] }, undefined];
      } finally {
        open.delete(keyspace);
      }
    };
  const shards = [shardOf("a", 2), shardOf("b", 9), shardOf("c", 9), shardOf("d", 9)];
  let order = "";
  for await (const { keyspace } of batchesIn({ shards, rows: shardOf("all", 0) }, 2)) {
    order += keyspace;
    if (order.length === 9) break;
  }
  expect([order, open.size]).toEqual(["ababbbcbc", 0]);
});
