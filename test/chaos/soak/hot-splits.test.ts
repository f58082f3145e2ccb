import { expect, it } from "vitest";
import { isSplitByLoad } from "./hot-splits.ts";

const keys = ["hot/1-a", "hot/1-c"];
const reason = "shard 7 serves 36 requests/s, more than split_qps (25)";
const split = { kind: "split", state: "done", shard: 7, reason } as const;

it.each<[string, boolean, string, object]>([
  ["a split by rate", true, "hot/1-b", {}],
  ["a split for a saturated node", true, "hot/1-c", { reason: "n2 is busy, of which shard 7 takes 40 %" }],
  ["a split by size", false, "hot/1-b", { reason: "shard 7 has 9 bytes, more than split_bytes (8)" }],
  ["a failed split", false, "hot/1-b", { state: "failed" }],
  ["a split of another shard", false, "hot/1-b", { shard: 8 }],
  ["a boundary before the range", false, "hot/1-a", {}],
  ["a boundary after the range", false, "hot/2", {}],
  ["an unbounded shard", false, "", {}],
])("%s: %s", (_, expected, boundary, change) => {
  const shards = [{ id: 7, end: Buffer.from(boundary).toString("hex") }];
  expect(isSplitByLoad(keys, shards, [{ ...split, ...change }])).toBe(expected);
});
