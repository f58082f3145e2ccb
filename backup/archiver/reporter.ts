import { type ApiType, archiveLimits, archiveReportEveryMs, reportText } from "#proto";
import { type Coverage, gapsOf, rangesOf, type TimeRange } from "../archive/archive-index.ts";
import type { Timers } from "../base/environment.ts";
import { BackupError } from "../base/errors.ts";
import type { Source } from "./source.ts";

export type Report = ApiType<"ArchiveReport">;

/** Changes in quick succession, such as the first bases of many keyspaces, share a report. */
const pauseMsMin = 1_000;

export interface ReporterParts {
  readonly source: Source;
  readonly clock: Timers;
  readonly log: (text: string) => void;
  readonly report: () => Report;
  readonly onBaseRequest: (request: number) => void;
  readonly fail: (error: unknown) => void;
}

/**
 * Tells the cluster the state of the archive (R94). It runs beside the appender, and no failure of it stops
 * the backup.
 */
export class Reporter {
  /** When the cluster last recorded a report, in µs since 1970; 0 if it has not. */
  reportedMicros = 0;
  readonly #parts: ReporterParts;
  #state: "idle" | "waiting" | "sending" | "closed" = "idle";
  #isUrgent = false;
  #sentMs = Number.NEGATIVE_INFINITY;
  #cancel = (): void => {};
  #sending: Promise<void> = Promise.resolve();
  /** The kind of the last failure, which is not logged again before a report succeeds. */
  #failure: string | undefined;

  constructor(parts: ReporterParts) {
    this.#parts = parts;
  }

  /** Sends a report soon, and periodic ones from then on. */
  hurry(): void {
    this.#isUrgent = true;
    if (this.#state === "idle" || this.#state === "waiting") this.#schedule();
  }

  close(): void {
    this.#state = "closed";
    this.#cancel();
  }

  /** Sends the last report, after any that is in flight. */
  async reportStop(): Promise<void> {
    this.close();
    await this.#sending;
    await this.#send({ ...this.#parts.report(), stopped: true });
  }

  #schedule(): void {
    const { clock, report, fail } = this.#parts;
    const dueMs = this.#sentMs + (this.#isUrgent ? pauseMsMin : archiveReportEveryMs);
    this.#state = "waiting";
    this.#cancel();
    this.#cancel = clock.after(Math.max(0, dueMs - clock.nowMs()), () => {
      this.#state = "sending";
      this.#isUrgent = false;
      this.#sentMs = clock.nowMs();
      this.#sending = this.#send(report()).then(() => {
        if (this.#state === "sending") this.#schedule();
      }, fail);
    });
  }

  async #send(report: Report): Promise<void> {
    const { source, clock, log, onBaseRequest } = this.#parts;
    try {
      const { id, base_request: request } = await source.report(report);
      if (this.reportedMicros === 0 || this.#failure !== undefined)
        log(`the cluster records this archive as ${id}`);
      this.reportedMicros = clock.wallMicros();
      this.#failure = undefined;
      if (request !== undefined) onBaseRequest(request);
    } catch (error) {
      if (!(error instanceof BackupError)) throw error;
      if (error.kind === this.#failure) return;
      this.#failure = error.kind;
      log(
        `warning: cannot report to the cluster, so its status and alerts do not cover this archive: ${error.message}`,
      );
    }
  }
}

/** The fields of a report that describe the restorable times. */
export function timesOf(
  coverage: Coverage,
): Pick<Report, "restorable" | "gaps" | "gap_count" | "gap_ms" | "loss"> {
  const ranges = rangesOf(coverage);
  const first = ranges[0];
  const last = ranges.at(-1);
  const gaps = gapsOf(coverage);
  const { loss } = coverage.index;
  const periodOf = ({ fromMicros, toMicros }: TimeRange) => ({ from: fromMicros, to: toMicros });
  return {
    ...(first && last && { restorable: { from: first.fromMicros, to: last.toMicros } }),
    gaps: gaps
      .slice(-archiveLimits.gapsMax)
      .map((gap) => ({ ...periodOf(gap), reason: reportText(gap.reason) })),
    gap_count: gaps.length,
    gap_ms: Math.round(gaps.reduce((sum, gap) => sum + gap.toMicros - gap.fromMicros, 0) / 1_000),
    ...(loss && { loss: { time: loss.timeMicros, detail: reportText(loss.detail) } }),
  };
}
