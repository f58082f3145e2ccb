import { describe, expect, it, vi } from "vitest";
import {
  isCompleteDataGrowth,
  isCompleteHistory,
  isCompleteRedis,
  isCompleteReshape,
  isCompleteService,
  isCompleteShardGrowth,
  isCompleteShards,
  isCompleteThroughput,
  isCompleteWatchers,
  isCompleteYcsb,
  parseSettings,
} from "./settings.ts";

describe("the command line", () => {
  it("defaults to the documented settings", () => {
    const settings = parseSettings([]);
    expect(settings).toMatchObject({
      only: [
        "service",
        "client",
        "checkouts",
        "queue",
        "scale",
        "put",
        "put-keyed",
        "get",
        "stale",
        "beside",
        "ycsb-a",
        "ycsb-b",
        "ycsb-c",
        "ycsb-d",
        "ycsb-e",
        "ycsb-f",
        ...[
          "data-growth",
          "shard-growth",
          "shards",
          "reshape",
          "watchers",
          "snapshots",
          "leases",
          "tiers",
          "scans",
          "space",
          "redis",
        ],
        "memory",
        "dashboard",
        "history",
        "tenants",
      ],
      systems: ["kvorum", "etcd"],
      repetitions: 5,
      connections: [64, 256],
      valueBytes: 128,
      docs: true,
    });
    const complete = [
      isCompleteThroughput(settings),
      isCompleteService(settings),
      isCompleteYcsb(settings),
      isCompleteDataGrowth(settings),
      isCompleteShards(settings),
      isCompleteReshape(settings),
      isCompleteWatchers(settings),
      isCompleteRedis(settings),
      isCompleteHistory(settings),
    ];
    expect(complete).toEqual(complete.map(() => true));
  });

  it("parses lists and numbers, and orders the parts itself", () => {
    const args = ["--only", "get,put", "--connections", "8,16", "--seconds", "0.5", "--no-docs"];
    expect(parseSettings(args)).toMatchObject({
      only: ["put", "get"],
      connections: [8, 16],
      seconds: 0.5,
      docs: false,
    });
  });

  it("a partial run does not count as a complete section", () => {
    expect(isCompleteThroughput(parseSettings(["--only", "put"]))).toBe(false);
    expect(isCompleteThroughput(parseSettings(["--connections", "64"]))).toBe(false);
    expect(isCompleteHistory(parseSettings(["--history-rows", "loss"]))).toBe(false);
    expect(isCompleteHistory(parseSettings(["--history-versions", "1000"]))).toBe(false);
    expect(isCompleteService(parseSettings(["--service-rates", "100"]))).toBe(false);
    expect(isCompleteService(parseSettings(["--baseline", "."]))).toBe(false);
    expect(isCompleteYcsb(parseSettings(["--only", "ycsb-a,ycsb-e"]))).toBe(false);
    expect(isCompleteDataGrowth(parseSettings(["--growth-mib", "100"]))).toBe(false);
    expect(isCompleteShardGrowth(parseSettings(["--growth-shards", "3,16"]))).toBe(false);
    expect(isCompleteReshape(parseSettings(["--reshape-mib", "64"]))).toBe(false);
    expect(isCompleteWatchers(parseSettings(["--watchers", "100"]))).toBe(false);
    expect(isCompleteRedis(parseSettings(["--redis-requests", "100"]))).toBe(false);
    expect(isCompleteShards(parseSettings(["--shard-counts", "16"]))).toBe(false);
  });

  it.each([
    ["--only", "scan"],
    ["--systems", "redis"],
    ["--repetitions", "0"],
    ["--repetitions", "1.5"],
    ["--keys", "10000001"],
    ["--connections", "64,x"],
    ["--nothing"],
  ])("rejects %s %s", (...args) => {
    const silenced = vi.spyOn(process.stderr, "write").mockReturnValue(true);
    expect(() => parseSettings(args)).toThrow();
    silenced.mockRestore();
  });
});
