import { expect, it } from "vitest";
import type { Model } from "../model/model.ts";
import { recordFullKeyspaces } from "./size-limits.ts";

it("R85: while a shard's size is unknown, a full keyspace is recorded to grow but not to shrink", () => {
  const descriptor = { keyspace: 1, epoch: { version: 1 } };
  const commandsAt = (bytes: number): unknown =>
    recordFullKeyspaces({
      state: { keyspaces: new Map([[1, { id: 1, sizeLimit: { maxBytes: 2_000, fullBytes: 3_000 } }]]) },
      shards: new Map<number, object>([
        [1, { descriptor, lead: { descriptor, bytes } }],
        [2, { descriptor }],
      ]),
    } as unknown as Model);
  expect([1_000, 3_100, 4_000].map(commandsAt)).toEqual([
    [],
    [],
    [{ name: "keyspace.full", id: 1, bytes: 4_000 }],
  ]);
});
