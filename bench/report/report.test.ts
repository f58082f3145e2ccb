import { describe, expect, it } from "vitest";
import { balanceHeadlines } from "../scenarios/balance/report.ts";
import { clientHeadlines, clientReport } from "../scenarios/client/report.ts";
import { dataGrowth, growthReport } from "../scenarios/growth.ts";
import { largeHeadlines, largeReport, type Row } from "../scenarios/large/report.ts";
import { redisHeadlines } from "../scenarios/redis.ts";
import { shardsHeadlines, shardsReport } from "../scenarios/shards-report.ts";
import { parseSettings } from "../settings.ts";

const rowsOf = (table: string): string[] =>
  table
    .split("\n")
    .slice(2)
    .map((row) => row.replaceAll(" ", ""));
const figures = {
  perSecond: 1_000,
  p50Us: 1_000,
  p99Us: 8_000,
  clientCpuUs: 30,
  serverCpuUs: 90,
  failures: 0,
};

describe("a comparison", () => {
  const sample = (system: "kvorum" | "etcd", perSecond: number) =>
    ({
      ...figures,
      call: "put",
      inFlight: 64,
      system,
      layout: system === "etcd" ? undefined : "range",
      perSecond,
      p50Us: system === "etcd" ? 4_000 : 1_000,
    }) as const;

  it("takes the ratios within repetitions, whichever system ran first", () => {
    const samples = [
      sample("kvorum", 2_000),
      sample("etcd", 1_000),
      sample("etcd", 3_000),
      sample("kvorum", 9_000),
      sample("kvorum", 4_000),
      sample("etcd", 500),
      ...[500, 1_500, 500].map((rate) => ({ ...sample("kvorum", rate), layout: "hash" as const })),
    ];
    expect(rowsOf(clientReport(samples))).toEqual([
      "|rangePUT,64|4,000/1,000|3.00(2.00–8.00)|90/90|30/30|",
      "|hashPUT,64|500/1,000|0.50(0.50–1.00)|90/90|30/30|",
    ]);
  });

  it("shows Kvorum's figures without a peer, and the calls that failed", () => {
    const report = clientReport([{ ...sample("kvorum", 2_000), failures: 3 }]);
    expect(report).toContain("2,000 / -");
    expect(report).toContain("3 calls failed");
  });
});

it("the cost of a write includes rare compactions", () => {
  const at = (amount: number, serverCpuUs: number, operations: number) => ({
    ...figures,
    amount,
    serverCpuUs,
    operations,
  });
  const samples = [at(100, 1000, 200), at(4096, 1000, 200), at(4096, 2250, 100), at(4096, 1000, 200)];
  expect(rowsOf(growthReport(dataGrowth(parseSettings(["--growth-mib", "100,4096"])), samples))).toEqual([
    "|100|1,000|1,000|",
    "|4,096|1,000|1,250|",
  ]);
});

it("the table of shards has a column for each cluster, also for one that was not killed", () => {
  const kills = [300, 900, 400].map((gapMs) => ({ led: 334, gapMs, probeMs: 40, recoveryMs: 4_000 }));
  const cores = [{ busyShare: 0.7, stealShare: 0 }];
  const failover = { acknowledged: 5000, failed: 12, lost: 1, staleReads: 2, kills, cores };
  const common = {
    readyMs: 4200,
    nodeResidentBytes: 200 * 2 ** 20,
    natsResidentBytes: 20 * 2 ** 20,
    nodeIdlePercent: 1.25,
    natsIdlePercent: 0.5,
    bursts: { write: { ms: 1500, failed: 1 }, read: { ms: 700, failed: 2 }, scan: { ms: 90, failed: 0 } },
  };
  const report = shardsReport([
    { ...common, shards: 16, failover },
    { ...common, shards: 10_000, failover: undefined },
  ]);
  expect(rowsOf(report)).toEqual(
    expect.arrayContaining([
      "|timetoready,s|4.2|4.2|",
      "|awritetoeachshard,s|1.50|1.50|",
      "|failedcallsofthese|3|3|",
      "|gap,median,ms|400|-|",
      "|gap,largest,ms|900|-|",
      "|coresusedbeforeakill|**70%,notfree**|-|",
      "|lostwritesandstalereads|3|-|",
    ]),
  );
  expect(shardsHeadlines([{ ...common, shards: 16, failover }])).toMatchObject([
    { unit: "ms", turns: [300, 900, 400], caveat: "the cores were not free" },
  ]);
});

describe("the README's rows", () => {
  it("compare the servers by their CPU time, and take only transactions also from the hash layout", () => {
    const samples = (["put", "transfer"] as const).flatMap((call) => {
      const common = { ...figures, call, inFlight: 256 };
      return [
        { ...common, system: "kvorum", layout: "range", perSecond: 4_000, serverCpuUs: 50 },
        { ...common, system: "kvorum", layout: "hash", perSecond: 200, serverCpuUs: 700 },
        { ...common, system: "baseline", layout: "hash", perSecond: 1 },
        { ...common, system: "etcd" },
      ] as const;
    });
    const common = { unit: "µs", peer: { name: "etcd", turns: [90] } };
    expect(clientHeadlines(samples)).toEqual([
      { ...common, title: expect.stringMatching(/a write.* 4,000 a second/), turns: [50] },
      { ...common, title: expect.stringMatching(/two keys.* 4,000 a second/), turns: [50] },
      { ...common, title: expect.stringMatching(/across shards.* 200 a second/), turns: [700] },
    ]);
  });

  it("compare the writes of a grown cluster with those of its first three nodes", () => {
    const common = { byHand: [9], busiest: 1, laterOperations: 0, failures: 0 };
    const results = [
      { ...common, name: "join-list", unattended: [900], onThree: [300] },
      { ...common, name: "join-put", unattended: [2_500], onThree: [1_000] },
    ] as const;
    expect(balanceHeadlines(results)).toMatchObject([
      { turns: [2_500], peer: { name: "3 nodes", turns: [1_000] } },
    ]);
  });

  it("take SET without a pipeline", () => {
    const common = { command: "SET", pipeline: 1, p50Ms: 1, p99Ms: 1, serverCpuUs: 1 } as const;
    const samples = [
      { ...common, system: "kvorum", perSecond: 2_000 },
      { ...common, system: "kvorum", pipeline: 16, perSecond: 8_000 },
      { ...common, system: "redis", perSecond: 11_000 },
      { ...common, system: "redis", command: "GET", perSecond: 30_000 },
    ] as const;
    expect(redisHeadlines(samples)).toMatchObject([
      { turns: [2_000], peer: { name: "Redis", turns: [11_000] } },
    ]);
  });

  it("take the reads of large data from the slow disk, and its load", () => {
    const turn = (calls: number) => ({
      ...{ calls, seconds: 10, p99Us: 1, failures: 0, lastFailure: "", serverCpuUs: 6e6, clientCpuUs: 1e6 },
      ...{ mainThreadReads: 0, otherThreadReads: 0, suspicions: 0, residentBytes: 2 ** 29 },
    });
    const row = (disk: Row["disk"], ours: number): Row => ({
      name: "get",
      disk,
      turns: new Map([
        ["kvorum", [turn(ours)]],
        ["mongodb", [turn(20_000)]],
      ]),
    });
    const loads = new Map([
      ["kvorum", [turn(40_000)]],
      ["mongodb", [turn(90_000)]],
    ] as const);
    const rows: Row[] = [
      { name: "load", disk: "local", turns: loads },
      row("local", 60_000),
      row("slow", 10_000),
    ];
    expect(largeHeadlines(1_024, rows)).toMatchObject([
      { unit: "µs", turns: [600], peer: { turns: [300] } },
      { unit: "a second", turns: [4_000], peer: { turns: [9_000] } },
    ]);
    expect(rowsOf(largeReport("values", rows))).toContain(
      "|uniformreads|slow|1,000/2,000(0.50)|600/300(2.00)|100/50|512/512|",
    );
  });
});
