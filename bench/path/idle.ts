/** Counts the periodic work of three nodes that get no requests. @module */
import { PathCluster } from "./cluster.ts";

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
  const before = totalsOf(cluster);
  cluster.runFor(measuredMs);
  const after = totalsOf(cluster);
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

function totalsOf({ members, network }: PathCluster): IdleCounts {
  const sum = (of: (member: (typeof members)[number]) => number): number =>
    members.reduce((total, member) => total + of(member), 0);
  return {
    timers: sum(({ loop }) => loop.timersRun),
    timerWakeUps: sum(({ loop }) => loop.wakeUps.timer),
    ioWakeUps: sum(({ loop }) => loop.wakeUps.io),
    turns: sum(({ node }) => node.host.stats.turns),
    packets: network.counts.packets,
    syncs: sum(({ files, base }) => files.syncs + base.syncs),
  };
}
