import { describe, expect, it } from "vitest";
import { clientReport } from "../scenarios/client/report.ts";
import { dataGrowth, growthReport } from "../scenarios/growth.ts";
import { shardsReport } from "../scenarios/shards-report.ts";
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
      "|rangePUT,64|4,000/1,000|3.00(2.00–8.00)|1.0/4.0|90/90|30/30|",
      "|hashPUT,64|500/1,000|0.50(0.50–1.00)|1.0/4.0|90/90|30/30|",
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
  expect(rowsOf(growthReport(dataGrowth(parseSettings([])), samples))).toEqual([
    "|100|1,000|8.0|1,000|",
    "|4,096|1,000|8.0|1,250|",
  ]);
});

it("the table of shards has a column for each cluster, also for one that was not killed", () => {
  const kills = [300, 900, 400].map((gapMs) => ({ led: 334, gapMs, probeMs: 40, recoveryMs: 4_000 }));
  const failover = { acknowledged: 5000, failed: 12, lost: 1, staleReads: 2, kills };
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
      "|lostwritesandstalereads|3|-|",
    ]),
  );
});
