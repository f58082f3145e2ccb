/** What key history and the continuous backup cost, and how fast a restore is. @module */
import { compareHistory } from "./comparisons.ts";
import type { HistoryOptions, HistoryRow } from "./fixture.ts";
import { measureLoss } from "./loss.ts";
import { comparisonLines, lossLine, restoreLine } from "./report.ts";
import { measureRestores } from "./restore.ts";
import { compareSteady } from "./steady.ts";

const linesOf: Readonly<Record<HistoryRow, (options: HistoryOptions) => Promise<string>>> = {
  put: async (options) => comparisonLines(await compareHistory(options)),
  steady: async (options) => comparisonLines(await compareSteady(options)),
  loss: async (options) => lossLine(await measureLoss(options)),
  restore: async (options) => restoreLine(await measureRestores(options)),
};

/** Each row has its own clusters. @returns the report */
export async function measureHistory(options: HistoryOptions): Promise<string> {
  const lines: string[] = [];
  for (const row of options.historyRows) {
    const line = await linesOf[row](options);
    // The failure of a later row must not lose this one.
    options.log(line);
    lines.push(line);
    await options.scope.end();
  }
  return lines.join("\n");
}
