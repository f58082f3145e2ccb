/** Overwrites while key history is being pruned, beside a cluster without history. @module */
import { join } from "node:path";
import { writeAll } from "../../load/bulk.ts";
import { formatNumber } from "../../report/table.ts";
import { setWindow } from "../../servers/history.ts";
import type { Comparison } from "./comparisons.ts";
import { type HistoryOptions, Subject, type Turn } from "./fixture.ts";

const calls = { call: "put", inFlight: 64 } as const;
const keys = 10_000;
const windowMs = 5_000;
const turns = 4;
/** An idle cluster loses its versions, so each turn fills the window again before it measures. */
const windows = { warmUp: 3, measured: 2 };

export async function compareSteady(given: HistoryOptions): Promise<readonly Comparison[]> {
  const options = { ...given, keys };
  const { baseline, log } = options;
  const name = "Overwrites with history that is being pruned ÷ without";
  const off = await start("off", options, false);
  const compared = [{ name, ...(await start("on", options, true)) }];
  if (baseline !== undefined) {
    const main = join(baseline, "dist/node/main.js");
    compared.push({
      name: `${name}, history of the baseline`,
      ...(await start("baseline", options, true, main)),
    });
  }
  const sides = [off, ...compared];
  for (let number = 1; number <= turns; number++) {
    for (const { subject, taken } of number % 2 === 1 ? sides : sides.toReversed())
      taken.push(await subject.turn(calls, windows.measured * windowMs, windows.warmUp * windowMs));
    const costs = sides.map(({ taken }) => formatNumber(taken.at(-1)?.serverCpuUs ?? Number.NaN));
    log(`${number}/${turns} µs of server CPU per overwrite, first without history: ${costs.join(", ")}`);
  }
  return compared.map((each) => ({ name: each.name, ours: each.taken, theirs: off.taken }));
}

async function start(
  name: string,
  options: HistoryOptions,
  history: boolean,
  main?: string,
): Promise<{ readonly subject: Subject; readonly taken: Turn[] }> {
  const shape = { layout: "range", shards: 1, history, ...(main !== undefined && { main }) } as const;
  const subject = await Subject.start(`steady-${name}`, options, shape);
  if (history) await setWindow(subject.kvorum, windowMs);
  await writeAll({ hosts: subject.kvorum.hosts, keys, valueBytes: options.valueBytes });
  return { subject, taken: [] };
}
