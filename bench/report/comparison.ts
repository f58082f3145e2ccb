/** The table that sets Kvorum's figures beside another system's. @module */
import { labelOf, type Origin } from "../scenarios/client/application.ts";
import { median, medianRatio } from "./statistics.ts";
import { formatNumber, markdownTable } from "./table.ts";

export interface Measured {
  readonly system: string;
  readonly perSecond: number;
}

export interface Figure<Sample> {
  readonly title: string;
  readonly of: (sample: Sample) => number;
  readonly decimals?: number;
}

export interface Layout<Sample> {
  /** The heading of the first column. */
  readonly title: string;
  /** Samples with the same name share a row. */
  readonly nameOf: (sample: Sample) => string;
  readonly figures: readonly Figure<Sample>[];
}

/**
 * One table for each other system, whose cells are the medians as "Kvorum / other". The ratio of the rates
 * is taken within each repetition.
 * @param samples - in the order of their repetitions
 */
export function comparisonTables<Sample extends Measured>(
  samples: readonly Sample[],
  { title, nameOf, figures }: Layout<Sample>,
): string {
  const rivals = new Set(samples.map(({ system }) => system).filter((system) => system !== "kvorum"));
  const tables = (rivals.size === 0 ? ["none"] : [...rivals]).map((rival) => {
    const rows = [...new Set(samples.map(nameOf))].map((name) => {
      const [ours = [], theirs = []] = ["kvorum", rival].map((system) =>
        samples.filter((sample) => sample.system === system && nameOf(sample) === name),
      );
      const pair = ({ of, decimals }: Omit<Figure<Sample>, "title">): string =>
        [ours, theirs].map((side) => formatNumber(median(side.map(of)), decimals)).join(" / ");
      const rate = ({ perSecond }: Sample): number => perSecond;
      return [name, pair({ of: rate }), ratioText(ours.map(rate), theirs.map(rate)), ...figures.map(pair)];
    });
    const rest = [{ title: "calls/s" }, { title: "ratio (range)" }, ...figures];
    return markdownTable([{ title: `${title}: kvorum / ${rival}`, align: "left" }, ...rest], rows);
  });
  return tables.join("\n\n");
}

/** The samples of each layout, with those of the systems that have none. */
export function byLayout<Sample extends { readonly layout?: string | undefined }>(
  samples: readonly Sample[],
): readonly (readonly [layout: string, samples: readonly Sample[]])[] {
  const layouts = new Set(samples.flatMap(({ layout }) => layout ?? []));
  if (layouts.size === 0) return [["", samples]];
  return [...layouts].map((own) => [own, samples.filter(({ layout = own }) => layout === own)]);
}

/** A numeric field of the samples, which is shown divided by `unit`. */
export interface Field<Name extends string> {
  readonly name: Name;
  readonly unit: number;
  readonly decimals: number;
}

/**
 * A row of medians for each system, and for each layout a row of Kvorum's ratios to each other system.
 * @param lastCell - gives one more cell for the turns of a system
 */
export function systemRows<Name extends string, Sample extends Origin & Readonly<Record<Name, number>>>(
  samples: readonly Sample[],
  fields: readonly Field<Name>[],
  lastCell: (turns: readonly Sample[]) => string,
): readonly string[][] {
  const label = ({ system, layout }: Origin): string => labelOf({ name: system, layout });
  const medians = [...new Set(samples.map(label))].map((system) => {
    const turns = samples.filter((sample) => label(sample) === system);
    const cellOf = ({ name, unit, decimals }: Field<Name>): string =>
      formatNumber(median(turns.map((turn) => turn[name])) / unit, decimals);
    return [system, ...fields.map(cellOf), lastCell(turns)];
  });
  const ratios = byLayout(samples).flatMap(([layout, own]) => {
    const systems = [...new Set(own.map(({ system }) => system))];
    const turns = (of: string, name: Name): number[] =>
      own.filter(({ system }) => system === of).map((sample) => sample[name]);
    const rivals = systems.includes("kvorum") ? systems.filter((system) => system !== "kvorum") : [];
    return rivals.map((rival) => [
      `${layout} ÷ ${rival}`,
      ...fields.map(({ name }) => formatNumber(medianRatio(turns("kvorum", name), turns(rival, name)), 2)),
    ]);
  });
  return [...medians, ...ratios];
}

/** The median of the pairs' ratios, followed by the least and the greatest. */
export function ratioText(ours: readonly number[], theirs: readonly number[]): string {
  const ratios = ours.map((value, at) => value / (theirs[at] ?? Number.NaN));
  const range = [Math.min(...ratios), Math.max(...ratios)].map((ratio) => formatNumber(ratio, 2));
  return `${formatNumber(medianRatio(ours, theirs), 2)} (${range.join("–")})`;
}

/** A paragraph to append to a table, or nothing if no call failed. */
export function failureNote(
  samples: readonly { readonly failures: number }[],
  treatment = "the figures exclude them",
): string {
  const failures = samples.reduce((sum, sample) => sum + sample.failures, 0);
  return failures === 0 ? "" : `\n\n${formatNumber(failures)} calls failed; ${treatment}.`;
}
