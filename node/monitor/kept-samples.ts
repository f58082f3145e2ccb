import type { ActivitySample, DiagnosisRequest, SampleSeries } from "#proto";
import type { Clock } from "#runtime";
import { appendSamples, windowMs } from "./activity.ts";

/** Each start of a stateless router has a new name, so the names need a limit besides their age. */
const processesMax = 256;

/** The copies that a node keeps of other processes' samples, which outlive those processes. */
export class KeptSamples {
  readonly #clock: Clock;
  /** The samples of each process, in the order of their last update. */
  readonly #byName = new Map<string, { readonly atMs: number; readonly samples: ActivitySample[] }>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** @returns how many samples of the process are kept from `fromMs` on */
  keep({ name, samples: fresh }: SampleSeries, fromMs: number): number {
    const samples = appendSamples(this.#byName.get(name)?.samples ?? [], fresh);
    const nowMs = this.#clock.nowMs();
    this.#byName.delete(name);
    this.#byName.set(name, { atMs: nowMs, samples });
    for (const [other, { atMs }] of this.#byName) {
      if (this.#byName.size <= processesMax && nowMs - atMs < windowMs) break;
      this.#byName.delete(other);
    }
    return samples.filter(({ atMs }) => atMs >= fromMs).length;
  }

  select({ afterMs, only, known }: Extract<DiagnosisRequest, { kind: "kept" }>): SampleSeries[] {
    const starts = new Map(known.map(({ name, atMs }) => [name, atMs]));
    return [...this.#byName].flatMap(([name, kept]) => {
      const endMs = starts.get(name) ?? Number.POSITIVE_INFINITY;
      const samples = kept.samples.filter(({ atMs }) => atMs > afterMs && atMs < endMs);
      return samples.length > 0 && name === (only ?? name) ? [{ name, samples }] : [];
    });
  }
}
