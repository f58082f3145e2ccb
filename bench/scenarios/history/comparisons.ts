/** PUTs into a cluster with key history and into one without, in alternating turns. @module */
import { writeAll } from "../../load/bulk.ts";
import { formatNumber } from "../../report/table.ts";
import { type Calls, type HistoryOptions, Subject, type Turn } from "./fixture.ts";

const inFlight = 64;
/** Short, so that the machine drifts little within a pair of turns. */
const turnMs = 750;
const sides = ["ours", "theirs"] as const;

export interface Comparison {
  readonly name: string;
  /** The turns with the same index were taken back to back. */
  readonly ours: readonly Turn[];
  readonly theirs: readonly Turn[];
}

/** The order within a pair alternates, so that a steady drift of the machine favours neither side. */
export async function compareHistory(options: HistoryOptions): Promise<readonly Comparison[]> {
  const { keys, valueBytes, historyTurns, historyWarmUpSeconds, log } = options;
  const theirs = await Subject.start("off", options, { history: false });
  const subjects = { theirs, ours: await Subject.start("on", options) };
  const taken = [
    { name: "Overwrites with history ÷ without", call: "put" as const },
    { name: "New keys with history ÷ without", call: "insert" as const },
  ].map(({ name, call }) => ({
    name,
    calls: { call, inFlight } satisfies Calls,
    ours: [] as Turn[],
    theirs: [] as Turn[],
  }));
  for (const subject of Object.values(subjects)) {
    await writeAll({ hosts: subject.kvorum.hosts, keys, valueBytes });
    for (const { calls } of taken) await subject.turn(calls, (historyWarmUpSeconds * 1_000) / taken.length);
  }
  for (let number = 1; number <= historyTurns; number++) {
    for (const each of taken) {
      for (const side of number % 2 === 1 ? sides : sides.toReversed())
        each[side].push(await subjects[side].turn(each.calls, turnMs));
      const rates = sides.map((side) => formatNumber(each[side].at(-1)?.perSecond ?? Number.NaN));
      log(`${number}/${historyTurns} ${each.name}: ${rates.join(" ÷ ")} calls/s`);
    }
  }
  return taken;
}
