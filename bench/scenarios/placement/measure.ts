import { defaultTiming } from "#raft/host";
import { median } from "../../report/statistics.ts";
import { formatNumber, markdownTable } from "../../report/table.ts";
import { type LeaderResult, measureLeader, type Phase, type Size } from "./leader.ts";
import { measureSplits } from "./router.ts";

const fewShards = 500;
const splitRounds = 5;

/** The median time of one split in a router. */
interface Splits {
  readonly fewUs: number;
  readonly manyUs: number;
}

export function measurePlacement(size: Size, log: (line: string) => void): string {
  const few: number[] = [];
  const many: number[] = [];
  for (let round = 0; round < splitRounds; round++) {
    many.push(...measureSplits(size));
    few.push(...measureSplits({ ...size, shards: fewShards }));
  }
  const leader = measureLeader(size, log);
  return `${summaryTable(size, leader, { fewUs: median(few), manyUs: median(many) })}\n\n${phasesTable(leader.phases)}`;
}

function summaryTable({ nodes, shards }: Size, leader: LeaderResult, { fewUs, manyUs }: Splits): string {
  const { phases, healthy, nodeDown, repair, lostReplicas, repairedReplicas } = leader;
  const pauseMs = Math.max(...phases.map(({ longestPauseMs }) => longestPauseMs));
  const ratio = (a: number, b: number, unit: string): string =>
    `${formatNumber(a / b, 2)} (${formatNumber(a)} / ${formatNumber(b)} ${unit})`;
  return markdownTable(
    [{ title: `${nodes} nodes, ${formatNumber(shards)} shards`, align: "left" }, { title: "result" }],
    [
      [
        "CPU of a report with a node down, over that with none",
        ratio(nodeDown.reportUs, healthy.reportUs, "µs"),
      ],
      ["the leader's share of one core during a repair", `${formatNumber(100 * repair.coreShare, 1)} %`],
      ["its longest pause, over the election timeout", ratio(pauseMs, defaultTiming.electionMinMs, "ms")],
      [`a router's CPU for one split, over that at ${fewShards} shards`, ratio(manyUs, fewUs, "µs")],
      [
        `replicas repaired in ${formatNumber(repair.seconds)} s`,
        `${formatNumber(repairedReplicas)} of ${formatNumber(lostReplicas)}`,
      ],
    ],
  );
}

function phasesTable(phases: readonly Phase[]): string {
  return markdownTable(
    [
      { title: "phase", align: "left" },
      ...["seconds", "% of a core", "longest pause ms"].map((title) => ({ title })),
    ],
    phases.map(({ name, seconds, coreShare, longestPauseMs }) => [
      name,
      formatNumber(seconds, 1),
      formatNumber(100 * coreShare, 1),
      formatNumber(longestPauseMs),
    ]),
  );
}
