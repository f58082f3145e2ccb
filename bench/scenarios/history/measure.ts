/** What commit times, key history, the continuous backup, restores and undos cost. @module */
import type { Environment } from "../../report/machine.ts";
import { describeEnvironment } from "../../report/report.ts";
import { compareBuilds, compareHistory, compareVersions } from "./comparisons.ts";
import type { HistoryOptions, HistoryRow } from "./fixture.ts";
import { measureLoss } from "./loss.ts";
import { measurePeaks } from "./memory.ts";
import { comparisonTable, describeSizes, lossTable, peaksTable, restoreTable } from "./report.ts";
import { measureRestores } from "./restore.ts";

const tableOf: Readonly<Record<HistoryRow, (options: HistoryOptions) => Promise<string>>> = {
  plain: async (options) => comparisonTable(await compareBuilds(options)),
  put: async (options) => comparisonTable(await compareHistory(options)),
  versions: async (options) => comparisonTable(await compareVersions(options)),
  loss: async (options) => lossTable(await measureLoss(options)),
  restore: async (options) => restoreTable(await measureRestores(options), options.historyKeys),
  memory: async (options) => peaksTable(await measurePeaks(options)),
};

/** Each row has its own clusters. @returns the report */
export async function measureHistory(options: HistoryOptions, environment: Environment): Promise<string> {
  const tables: string[] = [];
  for (const row of options.historyRows) {
    options.log(`history: ${row}`);
    const table = await tableOf[row](options);
    // The failure of a later row must not lose this one.
    options.log(`history: ${row} is done\n\n${table}\n`);
    tables.push(table);
    await options.scope.end();
  }
  return [[...describeEnvironment(environment), ...describeSizes(options)].join("\n"), ...tables].join(
    "\n\n",
  );
}
