/** Compares stores whose data is several times their caches, on the local disk and on a slow one. @module */
import type { PartResult } from "../../report/page.ts";
import { formatNumber } from "../../report/table.ts";
import type { Run } from "../../run.ts";
import { diskDelays, type LargeWorkload } from "./cases.ts";
import { meter, type Turn, untilIdle } from "./meter.ts";
import { recordBytes } from "./records.ts";
import { describeTurns, largeHeadlines, largeReport, type Row } from "./report.ts";
import { type Subject, startSubject } from "./subject.ts";
import type { TaskResult } from "./tasks.ts";

const loadTurns = 4;
/** The warm-up of each workload but the first, on each disk. */
const laterWarmUpMs = 4_000;
/** The wait for the compactions of a load. */
const backgroundWorkMsMax = 20_000;

export async function measureLarge(run: Run): Promise<PartResult> {
  const stores = run.largeStores.filter((name) => name !== "baseline" || run.baseline !== undefined);
  if (stores.length === 0) throw new Error("--large-stores baseline needs --baseline DIR");
  const { largeValueBytes: valueBytes, largeDataMib } = run;
  const records = Math.ceil((largeDataMib * 2 ** 20) / recordBytes(valueBytes));
  const heading = `${formatNumber(records)} values of ${formatNumber(valueBytes)} bytes`;
  run.log(heading);
  const subjects: Subject[] = [];
  for (const name of stores) subjects.push(await startSubject(run, name, { records, valueBytes }));
  const rows = await measureDataSet(run, subjects, records);
  return { report: largeReport(heading, rows), headlines: largeHeadlines(largeDataMib, rows) };
}

async function measureDataSet(
  run: Run,
  subjects: readonly Subject[],
  records: number,
): Promise<readonly Row[]> {
  const [firstDisk = "local"] = run.largeDisks;
  await prepare(subjects);
  const loading = { name: "load", disk: firstDisk, turns: loadTurns } as const;
  const rows = [await compare(run, subjects, loading, (subject, turn) => load(subject, records, turn))];
  for (const name of run.largeWorkloads) {
    await prepare(subjects);
    // The first workload also has to warm the code that all calls share.
    const warmUpMs = rows.length === 1 ? 1000 * run.largeWarmUpSeconds : laterWarmUpMs;
    const forMs = 1000 * run.largeSeconds;
    for (const disk of run.largeDisks) {
      // A node runs other code on a slow disk, and starts its reader threads.
      for (const subject of subjects) subject.disk.setDelays(diskDelays[disk]);
      await Promise.all(subjects.map((subject) => meter(subject, () => call(subject, name, warmUpMs))));
      const cell = { name, disk, turns: run.largeTurns };
      rows.push(await compare(run, subjects, cell, (subject) => call(subject, name, forMs)));
    }
  }
  return rows;
}

async function prepare(subjects: readonly Subject[]): Promise<void> {
  for (const { disk } of subjects) disk.setDelays(diskDelays.local);
  await Promise.all(subjects.map((subject) => subject.prepare()));
  await Promise.all(subjects.map((subject) => untilIdle(subject, backgroundWorkMsMax)));
}

/** Gives the subjects their turns in alternating order, and logs the results. */
async function compare(
  { log }: Run,
  subjects: readonly Subject[],
  cell: Pick<Row, "name" | "disk"> & { readonly turns: number },
  task: (subject: Subject, turn: number) => Promise<TaskResult>,
): Promise<Row> {
  for (const { disk } of subjects) disk.setDelays(diskDelays[cell.disk]);
  const turns = new Map(subjects.map(({ name }) => [name, [] as Turn[]]));
  for (let turn = 0; turn < cell.turns; turn++) {
    for (const subject of turn % 2 === 0 ? subjects : subjects.toReversed())
      turns.get(subject.name)?.push(await meter(subject, () => task(subject, turn)));
  }
  for (const [store, own] of turns) log(`${cell.name}, ${cell.disk}, ${store}: ${describeTurns(own)}`);
  return { ...cell, turns };
}

/** @throws Error if a batch fails, because the workloads need every record */
async function load({ name, application }: Subject, records: number, turn: number): Promise<TaskResult> {
  const boundary = (at: number): number => Math.floor((at * records) / loadTurns);
  const result = await application.run({ kind: "load", from: boundary(turn), to: boundary(turn + 1) });
  if (result.failures > 0) throw new Error(`${name}: the load failed: ${result.lastFailure}`);
  return result;
}

function call({ application }: Subject, workload: LargeWorkload, forMs: number): Promise<TaskResult> {
  return application.run({ kind: workload, forMs });
}
