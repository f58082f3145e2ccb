import { coresCell } from "../../report/cores.ts";
import { median, ratioInterval } from "../../report/statistics.ts";
import { formatNumber } from "../../report/table.ts";
import type { Comparison } from "./comparisons.ts";
import type { Turn } from "./fixture.ts";
import type { MeasuredLoss } from "./loss.ts";
import type { RestoreRound } from "./restore.ts";

export function comparisonLines(comparisons: readonly Comparison[]): string {
  const lines = comparisons.map(({ name, ours, theirs }) => {
    const ratio = (field: keyof Turn): string => {
      const [our = [], their = []] = [ours, theirs].map((turns) => turns.map((turn) => turn[field]));
      const { mean, low, high } = ratioInterval(our, their);
      return `${formatNumber(mean, 2)} (${formatNumber(low, 2)}–${formatNumber(high, 2)})`;
    };
    return `- ${name}: rate ${ratio("perSecond")}, server CPU ${ratio("serverCpuUs")}.`;
  });
  return lines.join("\n");
}

export function lossLine(losses: readonly MeasuredLoss[]): string {
  const seconds = losses.map(({ ageMs }) => ageMs / 1_000);
  const rate = formatNumber(median(losses.map(({ perSecond }) => perSecond)));
  const [middle, most] = [median(seconds), Math.max(...seconds)].map((each) => formatNumber(each, 1));
  const used = coresCell(losses.map(({ cores }) => cores));
  return `- Lost with the whole cluster at ${rate} writes/s: the last ${middle} s (median), at most ${most} s. Cores used: ${used}.`;
}

export function restoreLine(rounds: readonly RestoreRound[]): string {
  const rate = (name: keyof RestoreRound): string => formatNumber(median(rounds.map((round) => round[name])));
  return `- Keys restored per second: ${rate("backup")} from a backup, ${rate("archive")} from an archive; PUTs reach ${rate("client")}.`;
}
