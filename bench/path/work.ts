import type { Member, PathCluster } from "./cluster.ts";

/** The work that the nodes have done since they started, summed over all of them. */
type Work = Readonly<
  Record<
    "entries" | "packets" | "bytes" | "syncs" | "timers" | "timerWakeUps" | "ioWakeUps" | "turns",
    number
  >
>;

export function workOf({ members, network }: PathCluster): Work {
  const sum = (of: (member: Member) => number): number =>
    members.reduce((total, member) => total + of(member), 0);
  return {
    entries: sum(({ node }) => node.host.stats.entriesAppended),
    packets: network.counts.packets,
    bytes: network.counts.bytes,
    syncs: sum(({ files, base }) => files.syncs + base.syncs),
    timers: sum(({ loop }) => loop.timersRun),
    timerWakeUps: sum(({ loop }) => loop.wakeUps.timer),
    ioWakeUps: sum(({ loop }) => loop.wakeUps.io),
    turns: sum(({ node }) => node.host.stats.turns),
  };
}
