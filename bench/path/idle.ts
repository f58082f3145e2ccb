/** Counts the periodic work of three nodes that get no requests. @module */
import { PathCluster } from "./cluster.ts";
import { workOf } from "./work.ts";

const settleMs = 5_000;
/** The longest period of the work that is counted. */
const measuredMs = 10_000;

/** For each second, summed over the nodes. */
export type IdleCounts = Readonly<
  Record<"timers" | "timerWakeUps" | "ioWakeUps" | "turns" | "packets" | "syncs", number>
>;

export function measureIdle(shards: number): IdleCounts {
  const cluster = new PathCluster({ shards, syncMs: 0.3, history: true });
  cluster.runFor(settleMs);
  const before = workOf(cluster);
  cluster.runFor(measuredMs);
  const after = workOf(cluster);
  cluster.close();
  const rateOf = (name: keyof IdleCounts): number => (1000 * (after[name] - before[name])) / measuredMs;
  return {
    timers: rateOf("timers"),
    timerWakeUps: rateOf("timerWakeUps"),
    ioWakeUps: rateOf("ioWakeUps"),
    turns: rateOf("turns"),
    packets: rateOf("packets"),
    syncs: rateOf("syncs"),
  };
}
