import { expect, it } from "vitest";
import type { Activity, ActivitySample } from "../api/types.ts";
import { columnsOf, isolatedIndexes, mergeActivity } from "./activity.ts";
import { groupEvents } from "./events.ts";
import { flowsOf } from "./plans.ts";
import { scrubText } from "./scrub.ts";

const activityOf = (reads: Readonly<Record<number, number>>): Activity => ({
  interval_ms: 5_000,
  samples: Object.entries(reads).map(
    ([at, perSecond]) => ({ at_ms: Number(at) * 1_000, reads_per_s: perSecond }) as ActivitySample,
  ),
  sources: [],
  missing: [],
});

it("a sample between two gaps, such as the latency of a single request, is drawn as a point", () => {
  expect(isolatedIndexes([7, null, 1, 2, null, 0, null, null, 3])).toEqual([0, 5, 8]);
});

it("fresh samples replace those of the same time, and an outage is a gap in the chart", () => {
  const merged = mergeActivity(activityOf({ 5: 1, 10: 2 }), activityOf({ 10: 3, 60: 4 }));
  expect(columnsOf(merged, ["reads_per_s"])).toEqual([
    [5, 10, 55, 60],
    [1, 3, null, 4],
  ]);
});

it("a burst of shard events does not hide the node event that caused it", () => {
  const event = (id: number, kind: string, shard?: number) => ({
    id,
    at: new Date(id).toISOString(),
    kind,
    reason: "",
    ...(shard ? { shard } : {}),
  });
  const burst = Array.from({ length: 500 }, (_, i) => event(100_001 + i, "leader_change", i + 1));
  const groups = groupEvents([event(0, "leader_change", 1), event(100_000, "node_suspect"), ...burst]);
  expect(groups.map(({ event: { kind }, count }) => `${count} ${kind}`)).toEqual([
    "500 leader_change",
    "1 node_suspect",
    "1 leader_change",
  ]);
});

it("sums a plan's steps by pair of nodes", () => {
  const step = (action: "move" | "transfer_leader", from: string, bytes: number) => ({
    action,
    from,
    to: "n4",
    bytes,
  });
  expect(flowsOf([step("transfer_leader", "n1", 0), step("move", "n2", 5), step("move", "n2", 7)])).toEqual([
    { from: "n2", to: "n4", moves: 2, transfers: 0, bytes: 12 },
    { from: "n1", to: "n4", moves: 0, transfers: 1, bytes: 0 },
  ]);
});

it.each([
  [0, 11, "not yet"],
  [4, 7, "36%"],
  [9_999, 1, "99%"],
  [11, 0, "within 1 min"],
])("a scrub with %i shards checked and %i unchecked shows no count of shards", (ok, unchecked, text) => {
  expect(scrubText({ ok, unchecked, mismatch: 0, overdue: 0, oldest_age_ms: 0 })).toBe(text);
});
