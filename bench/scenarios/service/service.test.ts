import { expect, it } from "vitest";
import { seededRandom } from "#runtime";
import { drawArrivals } from "./arrivals.ts";
import type { ServiceSample } from "./measure.ts";
import { serviceHeadlines, serviceReport } from "./report.ts";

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

const sample = (system: ServiceSample["system"], getP50Us: number): ServiceSample => ({
  ...{ system, perSecond: 100, getP50Us, putP50Us: 2_000, getP99Us: 3_000, putP99Us: 4_000 },
  layout: system === "etcd" ? undefined : "range",
  ...{ serverCpuUs: 500, lateP99Us: 800, failures: 0, cores: { busyShare: 0.4, stealShare: 0 } },
});
const busy = { busyShare: 0.9, stealShare: 0 };
const ours = [2_000, 9_000, 4_000].map((us) => sample("kvorum", us));
const theirs = [1_000, 3_000, 500].map((us) => sample("etcd", us));
const hashed = [4_000, 6_000, 1_000].map(
  (us): ServiceSample => ({ ...sample("kvorum", us), layout: "hash", putP50Us: 6_000, cores: busy }),
);

it("a ratio is the median of the ratios within turns", () => {
  const rows = serviceReport([...ours, ...hashed, ...theirs]).split("\n");
  expect(rows.slice(2).map((row) => row.replaceAll(" ", ""))).toEqual([
    "|100|kvorumrange|4.00|2.00|3.0|4.0|500|40%|",
    "|100|kvorumhash|4.00|6.00|3.0|4.0|500|**90%,notfree**|",
    "|100|etcd|1.00|2.00|3.0|4.0|500|40%|",
    "|100|range÷etcd|3.00|1.00|1.00|1.00|1.00||",
    "|100|hash÷etcd|2.00|3.00|1.00|1.00|1.00||",
  ]);
});

it("the README gets the medians of the range layout, with a caveat if either side's cores were busy", () => {
  const common = { title: expect.any(String), unit: "ms" };
  expect(serviceHeadlines([...ours, ...hashed, ...theirs])).toEqual([
    { ...common, turns: [2, 9, 4], peer: { name: "etcd", turns: [1, 3, 0.5] } },
    { ...common, turns: [2, 2, 2], peer: { name: "etcd", turns: [2, 2, 2] } },
  ]);
  const [disturbed] = serviceHeadlines([...ours, ...theirs.map((turn) => ({ ...turn, cores: busy }))]);
  expect(disturbed?.caveat).toBe("the cores were not free");
  expect(serviceHeadlines(ours)).toEqual([]);
});
