import { expect, it } from "vitest";
import { noFetches } from "#storage";
import { testDescriptor } from "../testing/replica-fixture.ts";
import { ShardSize } from "./size.ts";

it.each([
  { name: "has been idle for long", change: {}, atMs: 20_000, shards: 400, again: true },
  {
    name: "has changed, among few shards",
    change: { appliedBytes: 1 },
    atMs: 2_000,
    shards: 16,
    again: true,
  },
  {
    name: "has changed, among many shards",
    change: { appliedBytes: 1 },
    atMs: 2_000,
    shards: 400,
    again: false,
  },
  {
    name: "has waited for its interval",
    change: { appliedBytes: 1 },
    atMs: 20_000,
    shards: 400,
    again: true,
  },
  { name: "has changed much", change: { appliedBytes: 2 ** 16 }, atMs: 0, shards: 400, again: true },
  { name: "was split", change: { descriptor: { ...testDescriptor } }, atMs: 0, shards: 400, again: true },
])("a shard that $name is measured again: $again", ({ change, atMs, shards, again }) => {
  let keys = 0;
  const machine = {
    descriptor: testDescriptor,
    appliedBytes: 0,
    provisionalSize: () => ({ bytes: 0, keys: 0 }),
    approximateSize: () => ({ bytes: 0, keys: ++keys }),
  };
  const size = new ShardSize(machine, noFetches, { shapeOf: () => undefined });
  size.get(0, shards);
  Object.assign(machine, change);
  expect(size.get(atMs, shards).keys).toBe(again ? 2 : 1);
});
