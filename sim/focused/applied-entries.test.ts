import { expect, it } from "vitest";
import type { ShardPlan, Survey } from "#node/recovery";
import { keptIndexOf } from "./applied-entries.ts";

it("R57: the unapplied entries of a shard count as lost only if the recovery shrinks it", () => {
  const endingAt = (byte: number) => ({ end: Uint8Array.of(byte) });
  const replica = { group: 1, applied: 11, last: { index: 12, term: 6 }, descriptor: endingAt(9) };
  const surveys = [{ node: { id: 1 }, shards: [replica] }] as unknown as Survey[];
  const entries = new Map([11, 12, 13].map((index) => [index, { term: 6, atMs: index, ranges: [] }]));
  const planOf = (end: number) => ({ id: 1, fate: "alone", node: 1, descriptor: endingAt(end) }) as ShardPlan;
  expect(keptIndexOf(planOf(9), surveys, entries)).toBe(12);
  expect(keptIndexOf(planOf(5), surveys, entries)).toBe(11);
});
