/** Overwrites while key history is being pruned, beside a cluster without history. @module */
import { join } from "node:path";
import { writeAll } from "../../load/bulk.ts";
import { formatNumber } from "../../report/table.ts";
import { setWindow } from "../../servers/history.ts";
import type { KvorumOptions } from "../../servers/kvorum.ts";
import type { Comparison } from "./comparisons.ts";
import { type Calls, type HistoryOptions, type SteadyCase, Subject, type Turn } from "./fixture.ts";

const windowMs = 5_000;
const turns = 4;
/** An idle cluster loses its versions, so each turn fills the window again before it measures. */
const windows = { warmUp: 1.5, measured: 1.5 };

/** How a case differs from random overwrites of 10,000 keys in one range shard. */
interface Case {
  readonly subject: string;
  readonly calls?: Partial<Calls>;
  readonly sizes?: Partial<Pick<HistoryOptions, "keys" | "valueBytes">>;
  readonly shape?: Partial<KvorumOptions>;
}

const cases: Readonly<Record<SteadyCase, Case>> = {
  plain: { subject: "Overwrites" },
  ttl: { subject: "Overwrites with a TTL", calls: { call: "put-ttl" } },
  uncached: { subject: "Overwrites of uncached rows", sizes: { keys: 1_000_000 }, shape: { memoryMib: 512 } },
  ascending: {
    subject: "Ascending overwrites of 1,000 bytes",
    calls: { order: "ascending" },
    sizes: { valueBytes: 1_000 },
  },
  skewed: { subject: "Skewed overwrites of 16 bytes", calls: { order: "skewed" }, sizes: { valueBytes: 16 } },
  shards: { subject: "Overwrites in 1,000 shards", shape: { layout: "hash", shards: 1_000 } },
};

export async function compareSteady(options: HistoryOptions): Promise<readonly Comparison[]> {
  const comparisons: Comparison[] = [];
  for (const name of options.historyCases) {
    comparisons.push(...(await compareCase(name, options)));
    await options.scope.end();
  }
  return comparisons;
}

async function compareCase(caseName: SteadyCase, given: HistoryOptions): Promise<readonly Comparison[]> {
  const { subject: title, sizes, shape } = cases[caseName];
  const calls = { call: "put", inFlight: 64, ...cases[caseName].calls } as const;
  const options = { ...given, keys: 10_000, ...sizes };
  const { baseline, log } = options;
  const name = `${title} with history that is being pruned ÷ without`;
  const off = await start(`${caseName}-off`, options, { ...shape, history: false });
  const compared = [{ name, ...(await start(`${caseName}-on`, options, { ...shape, history: true })) }];
  if (baseline !== undefined) {
    const main = join(baseline, "dist/node/main.js");
    compared.push({
      name: `${name}, history of the baseline`,
      ...(await start(`${caseName}-baseline`, options, { ...shape, history: true, main })),
    });
  }
  const sides = [off, ...compared];
  // A node spends its first seconds under load on compiling.
  for (const { subject } of sides) await subject.turn(calls, options.historyWarmUpSeconds * 1_000);
  for (let number = 1; number <= turns; number++) {
    for (const { subject, taken } of number % 2 === 1 ? sides : sides.toReversed())
      taken.push(await subject.turn(calls, windows.measured * windowMs, windows.warmUp * windowMs));
    const costs = sides.map(({ taken }) => formatNumber(taken.at(-1)?.serverCpuUs ?? Number.NaN));
    log(
      `${caseName} ${number}/${turns}, µs of server CPU per call, first without history: ${costs.join(", ")}`,
    );
  }
  return compared.map((each) => ({ name: each.name, ours: each.taken, theirs: off.taken }));
}

async function start(
  name: string,
  options: HistoryOptions,
  shape: Partial<KvorumOptions>,
): Promise<{ readonly subject: Subject; readonly taken: Turn[] }> {
  const subject = await Subject.start(`steady-${name}`, options, { layout: "range", shards: 1, ...shape });
  if (shape.history === true) await setWindow(subject.kvorum, windowMs);
  await writeAll({ hosts: subject.kvorum.hosts, keys: options.keys, valueBytes: options.valueBytes });
  return { subject, taken: [] };
}
