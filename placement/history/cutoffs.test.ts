import { expect, it } from "vitest";
import { cutoffsFor } from "./cutoffs.ts";

const nowMicros = 100;

/** Ten buckets of a tenth of `bytes`, at the times 10 to 100 after `offset`. */
function shard(id: number, keyspace: number, bytes: number, offset = 0) {
  const buckets = Array.from({ length: 10 }, (_, i) => ({
    untilMicros: offset + 10 * (i + 1),
    bytes: bytes / 10,
  }));
  return { id, keyspace, history: { sinceMicros: 0, buckets, recent: { untilMicros: 0, bytes: 0 } } };
}

const cutoffs = (shards: ReturnType<typeof shard>[], exempt = new Map()) =>
  Object.fromEntries(cutoffsFor(shards, 1_000, nowMicros, exempt));

it("R119: takes nothing up to nine tenths of the budget", () => {
  expect(cutoffs([shard(1, 1, 800), shard(2, 2, 100)])).toEqual({});
});

it("R119: the largest keyspaces lose their oldest versions, down to one size", () => {
  expect(cutoffs([shard(1, 1, 500), shard(2, 1, 500), shard(3, 2, 300)])).toEqual({ 1: 60, 2: 60 });
  expect(cutoffs([shard(1, 1, 1_000), shard(2, 2, 500), shard(3, 3, 100)])).toEqual({ 1: 70, 2: 40 });
});

it("R119: a quiet shard of a busy keyspace keeps its window", () => {
  expect(cutoffs([shard(1, 1, 1_000), shard(2, 1, 10)])).toEqual({ 1: 40 });
});

it("R119: the history of a mass deletion takes nothing from any keyspace", () => {
  expect(cutoffs([shard(1, 1, 800), shard(2, 2, 5_000)], new Map([[2, 0.99]]))).toEqual({});
});

it("R113: a shard whose clock is ahead loses about as much as the others", () => {
  expect(cutoffs([shard(1, 1, 700), shard(2, 1, 700, 1_000)])).toEqual({ 1: 50, 2: 1_050 });
});
