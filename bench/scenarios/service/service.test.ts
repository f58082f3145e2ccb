import { expect, it } from "vitest";
import { seededRandom } from "#runtime";
import { drawArrivals } from "./arrivals.ts";
import type { ServiceSample } from "./measure.ts";
import { serviceReport } from "./report.ts";

it("calls arrive at the mean rate with exponential gaps, a fifth of them PUTs, at every client", () => {
  const traffic = { perSecond: 1_000, durationMs: 10_000, clients: 32, keys: 100 };
  const arrivals = drawArrivals(traffic, seededRandom("arrivals"));
  const share = (count: number): number => count / arrivals.length;
  const gapsMs = arrivals.map(({ dueMs }, at) => dueMs - (arrivals[at - 1]?.dueMs ?? 0));
  expect(share(10_000)).toBeCloseTo(1, 1);
  expect(share(gapsMs.filter((ms) => ms > 1).length)).toBeCloseTo(1 / Math.E, 1);
  expect(share(arrivals.filter(({ call }) => call === "put").length)).toBeCloseTo(0.2, 1);
  expect(new Set(arrivals.map(({ client }) => client)).size).toBe(32);
});

it("a ratio is the median of the ratios within turns", () => {
  const sample = (system: ServiceSample["system"], getP50Us: number): ServiceSample => ({
    ...{ system, perSecond: 100, getP50Us, putP50Us: 2_000, getP99Us: 3_000, putP99Us: 4_000 },
    layout: system === "etcd" ? undefined : "range",
    ...{ serverCpuUs: 500, lateP99Us: 800, failures: 0 },
  });
  const ours = [2_000, 9_000, 4_000].map((us) => sample("kvorum", us));
  const theirs = [1_000, 3_000, 500].map((us) => sample("etcd", us));
  const hashed = [4_000, 6_000, 1_000].map((us) => ({ ...sample("kvorum", us), layout: "hash" as const }));
  const rows = serviceReport([...ours, ...hashed, ...theirs]).split("\n");
  expect(rows.slice(2).map((row) => row.replaceAll(" ", ""))).toEqual([
    "|100|kvorumrange|4.00|2.00|3.0|4.0|500|",
    "|100|kvorumhash|4.00|2.00|3.0|4.0|500|",
    "|100|etcd|1.00|2.00|3.0|4.0|500|",
    "|100|range÷etcd|3.00|1.00|1.00|1.00|1.00|",
    "|100|hash÷etcd|2.00|1.00|1.00|1.00|1.00|",
  ]);
});
