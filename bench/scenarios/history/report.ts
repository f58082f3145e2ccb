import { median, ratioInterval } from "../../report/statistics.ts";
import { formatNumber, markdownTable } from "../../report/table.ts";
import { type Comparison, inFlight, turnMs } from "./comparisons.ts";
import type { HistoryOptions, Turn } from "./fixture.ts";
import { type Loss, writesPerSecond } from "./loss.ts";
import { memoryValueBytes, type Peaks } from "./memory.ts";
import { type RestoreRound, restoreInFlight } from "./restore.ts";

export function describeSizes({ shards, valueBytes, clientKeys, keys }: HistoryOptions): readonly string[] {
  const counts = `${formatNumber(clientKeys)} keys between builds, ${formatNumber(keys)} with history`;
  return [
    `- three nodes with ${shards} shards; one node for versions and memory; ${valueBytes}-byte values`,
    `- ${inFlight} calls in flight, in turns of ${turnMs / 1_000} s; ${counts}`,
  ];
}

export function comparisonTable(comparisons: readonly Comparison[]): string {
  const rows = comparisons.map(({ name, ours, theirs }) => {
    const cells = (field: keyof Turn): readonly string[] => {
      const [our = [], their = []] = [ours, theirs].map((turns) => turns.map((turn) => turn[field]));
      const { mean, low, high } = ratioInterval(our, their);
      const medians = `${formatNumber(median(our))} ÷ ${formatNumber(median(their))}`;
      return [medians, formatNumber(mean, 3), `${formatNumber(low, 3)} … ${formatNumber(high, 3)}`];
    };
    return [name, String(ours.length), ...cells("perSecond"), ...cells("serverCpuUs")];
  });
  const ratio = ["ratio", "95 % interval"];
  return table(["calls", "pairs", "calls/s", ...ratio, "server CPU µs/call", ...ratio], rows);
}

export function lossTable(losses: readonly Loss[]): string {
  const line = (name: string, of: (loss: Loss) => number, decimals = 0): readonly string[] => {
    const values = losses.map(of);
    const figures = [Math.min(...values), median(values), Math.max(...values)];
    return [name, ...figures.map((figure) => formatNumber(figure, decimals))];
  };
  const title = `${losses.length} kills of the whole cluster at ${formatNumber(writesPerSecond)} writes/s`;
  return table(
    [title, "min", "median", "max"],
    [
      line("writes acknowledged per second before the kill", ({ perSecond }) => perSecond),
      line("acknowledged writes that the archive lacks", ({ lost }) => lost),
      line("age of the oldest of them, s", ({ ageMs }) => ageMs / 1_000, 2),
    ],
  );
}

export function restoreTable(rounds: readonly RestoreRound[], keys: number): string {
  const all = (name: keyof RestoreRound): readonly number[] => rounds.map((round) => round[name]);
  const rates = (name: keyof RestoreRound): string =>
    all(name)
      .map((rate) => formatNumber(rate))
      .join("; ");
  const restore = (name: string, source: keyof RestoreRound): readonly string[] => [
    name,
    rates(source),
    ...[all("client"), all("http")].map((puts) => formatNumber(ratioInterval(all(source), puts).mean, 2)),
  ];
  return table(
    [`${formatNumber(keys)} keys`, "keys/s in each round", "÷ client PUTs", "÷ HTTP PUTs"],
    [
      restore("restore of a backup", "backup"),
      restore("restore of an archive", "archive"),
      [`PUTs through the client, ${restoreInFlight} in flight`, rates("client")],
      [`PUTs over ${restoreInFlight} HTTP connections`, rates("http")],
    ],
  );
}

export function peaksTable(peaks: readonly Peaks[]): string {
  const rows = Object.keys(peaks[0]?.bytes ?? {}).map((name) => {
    const sizes = peaks.map(({ bytes }) => (bytes[name] ?? Number.NaN) / 2 ** 20);
    const growth = (sizes.at(-1) ?? Number.NaN) / (sizes[0] ?? Number.NaN);
    return [name, ...sizes.map((size) => formatNumber(size)), formatNumber(growth, 2)];
  });
  const sizes = peaks.map(({ keys }) => `${formatNumber(keys)} keys`);
  return table([`peak RSS with ${memoryValueBytes}-byte values, MiB`, ...sizes, "ratio"], rows);
}

function table(titles: readonly string[], rows: readonly (readonly string[])[]): string {
  return markdownTable(
    titles.map((title, at) => ({ title, align: at === 0 ? "left" : "right" })),
    rows,
  );
}
