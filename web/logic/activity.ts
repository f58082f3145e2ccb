import type { Activity, ActivitySample } from "../api/types.ts";

const keptMs = 15 * 60_000;

/** The latest samples are fetched again, because a node may have added its part since. */
export function refetchAfterMs(activity: Activity | undefined): number {
  return activity?.samples.at(-3)?.at_ms ?? 0;
}

export function mergeActivity(old: Activity | undefined, fresh: Activity): Activity {
  const firstMs = fresh.samples[0]?.at_ms ?? Number.POSITIVE_INFINITY;
  const samples = [...(old?.samples ?? []).filter(({ at_ms }) => at_ms < firstMs), ...fresh.samples];
  const lastMs = samples.at(-1)?.at_ms ?? 0;
  return { ...fresh, samples: samples.filter(({ at_ms }) => lastMs - at_ms < keptMs) };
}

/** The indexes of the values that have a gap on both sides, which a line cannot show. */
export function isolatedIndexes(column: ArrayLike<number | null | undefined>): number[] {
  const hasValue = (i: number): boolean => typeof column[i] === "number";
  const indexes = Array.from({ length: column.length }, (_, i) => i);
  return indexes.filter((i) => hasValue(i) && !hasValue(i - 1) && !hasValue(i + 1));
}

export type Field =
  Exclude<keyof ActivitySample, "at_ms" | "resources"> | keyof NonNullable<ActivitySample["resources"]>;

/**
 * Times in seconds, then one column per field. A missing interval is null, so that a chart shows a gap.
 * @param nowMs - the server's time, up to which the gap after the last sample of a dead node extends
 */
export function columnsOf(
  { samples, interval_ms: stepMs }: Activity,
  fields: readonly Field[],
  nowMs = 0,
): [number[], ...(number | null)[][]] {
  const rows = samples.flatMap((sample, i): { atMs: number; sample?: ActivitySample }[] => {
    const own = { atMs: sample.at_ms, sample };
    const isAfterGap = sample.at_ms - (samples[i - 1]?.at_ms ?? sample.at_ms) > 2 * stepMs;
    return isAfterGap ? [{ atMs: sample.at_ms - stepMs }, own] : [own];
  });
  if (nowMs - (samples.at(-1)?.at_ms ?? nowMs) > 3 * stepMs) rows.push({ atMs: nowMs - (nowMs % stepMs) });
  const values = rows.map(
    ({ sample }): Partial<Record<Field, number | null>> => ({ ...sample, ...sample?.resources }),
  );
  return [
    rows.map(({ atMs }) => atMs / 1_000),
    ...fields.map((field) => values.map((row) => row[field] ?? null)),
  ];
}
