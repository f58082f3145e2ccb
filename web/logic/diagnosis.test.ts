import { expect, it } from "vitest";
import type { Activity, ClusterNode, Operation, ShardMap } from "../api/types.ts";
import { columnsOf } from "./activity.ts";
import { withoutInternal } from "./conditions.ts";
import { modifiedText, time } from "./format.ts";
import { recentOperations } from "./plans.ts";
import { parseSetting, withUnits } from "./settings.ts";
import { fromShardMap, isUnhealthy } from "./shard-map.ts";
import { longestPhase } from "./slow-requests.ts";

it("a setting's text is exact, and an empty or unreadable one is no value", () => {
  expect([withUnits("split_bytes", 2 ** 28), withUnits("split_bytes", 2 ** 28 + 1)]).toEqual([
    "256MiB",
    "268435457",
  ]);
  expect(withUnits("down_after_ms", "from 1000 to 2592000000")).toBe("from 1s to 30d");
  expect(["5m", " 90 s", "0", "true"].map((text) => parseSetting("down_after_ms", text))).toEqual([
    300_000,
    90_000,
    0,
    true,
  ]);
  for (const text of ["", " ", "5MiB", "1.5s", "-1", "1e3", "5constructor"])
    expect(parseSetting("down_after_ms", text)).toMatch(/^Enter a whole number with/);
});

it("recent operations have one entry for the repairs of a node, and none for other moves", () => {
  const operations = [
    ["rebalance", "done"],
    ["repair", "done", "n3"],
    ["move_replica", "done", "n1"],
    ["repair", "running", "n3"],
    ["repair", "failed", "n3"],
    ["repair", "done", "n4"],
  ].map(
    ([kind, state, from], i) =>
      ({ id: `${i}`, kind, state, from, shard: i, started_at: "2026-01-01" }) as Operation,
  );
  expect(recentOperations(operations).map(({ title, state, id }) => [title, state, id])).toEqual([
    ["Repair 1 replica of n4", "done", "5"],
    ["Repair 3 replicas of n3", "running", "3"],
    ["Automatic rebalance", "done", "0"],
  ]);
  const retried = operations
    .slice(4, 5)
    .flatMap((failed) => [failed, { ...failed, id: "9", state: "done" } as const]);
  expect(recentOperations(retried)).toMatchObject([{ title: "Repair 1 replica of n3", state: "done" }]);
});

it("a shard in a routine change is not unhealthy, and a node's counts omit the internal keyspace", () => {
  const none = { nodes: [], starts: [], replicas: [], states: [], bytes: [], reads: [], writes: [] };
  const map: ShardMap = { ...none, ids: [1, 2], health: ["leaderless", "leaderless"], changing: [2] };
  expect(fromShardMap(map).map(isUnhealthy)).toEqual([true, false]);
  const node = { replicas: 17, leaders: 6, internal: { replicas: 1, leaders: 1 } } as ClusterNode;
  expect(withoutInternal(node)).toMatchObject({ replicas: 16, leaders: 5 });
});

it("the chart of a dead node goes on to the present, without values", () => {
  const samples = [{ at_ms: 5_000, resources: { cpu: 0.5 } }] as unknown as Activity["samples"];
  const activity = { interval_ms: 5_000, samples, sources: [], missing: ["n3"] };
  expect(columnsOf(activity, ["cpu"], 12_000)).toEqual([[5], [0.5]]);
  expect(columnsOf(activity, ["cpu"], 62_000)).toEqual([
    [5, 60],
    [0.5, null],
  ]);
});

it("a revision gives the time of a key's last change, and a slow request its longest phase", () => {
  expect([modifiedText(1.8e15), modifiedText(7)]).toEqual([time(1.8e12), "–"]);
  const request = {
    server: "n1",
    at_ms: 0,
    total_ms: 9,
    resource: "key",
    phases_ms: { retries: 2, commit: 7 },
  };
  expect(longestPhase(request)?.name).toBe("commit");
});
