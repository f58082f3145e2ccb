import { expect, it } from "vitest";
import type { ClientSample } from "./measure.ts";
import { clientTable } from "./report.ts";

function sample(system: "kvorum" | "etcd", perSecond: number): ClientSample {
  const figures = {
    p50Us: system === "etcd" ? 4_000 : 1_000,
    p99Us: 8_000,
    clientCpuUs: 30,
    serverCpuUs: 90,
  };
  return { call: "put", inFlight: 64, system, perSecond, failures: 0, slowestShare: 0.5, ...figures };
}

it("a ratio is the median of the ratios within repetitions, whichever system ran first", () => {
  const samples = [
    sample("kvorum", 2_000),
    sample("etcd", 1_000),
    sample("etcd", 3_000),
    sample("kvorum", 9_000),
    sample("kvorum", 4_000),
    sample("etcd", 500),
  ];
  const rows = clientTable(samples).split("\n").slice(2);
  expect(rows.map((row) => row.replaceAll(" ", ""))).toEqual([
    "|PUT|64|kvorum|4,000|2,000…9,000|1.00|8.0|30|90|0.50|3.00|0.25|1.00|",
    "|PUT|64|etcd|1,000|500…3,000|4.00|8.0|30|90|0.50||||",
  ]);
});
