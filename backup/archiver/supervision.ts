import { reportText } from "#proto";
import type { Marker } from "../archive/objects.ts";
import { behindText } from "../archive/warnings.ts";
import { sleep } from "../base/environment.ts";
import { lackingTokensText, lacksTokens } from "../format/configuration.ts";
import type { Appender, AppenderParts } from "./appender.ts";
import { Checker } from "./checker.ts";
import { type Report, Reporter, timesOf } from "./reporter.ts";

/** A stop waits this long for its report. */
const stopReportMsMax = 1_000;
/** Above this lag, the latest failure is reported as its likely cause. */
const explainedLagMs = 60_000;

export interface SupervisionParts extends AppenderParts {
  readonly marker: Marker;
  /** Where users of the cluster find the archive. */
  readonly location: string;
  readonly lagMs: () => number;
}

/** Checks the archive and reports it to the cluster, while one appender writes it (R94). */
export class Supervision {
  readonly #parts: SupervisionParts;
  readonly #appender: Appender;
  readonly #checker: Checker;
  readonly #reporter: Reporter;
  /** Summarises what the cluster should learn without delay; undefined before the first round. */
  #summary: string | undefined;
  /** Whether the archive lacks the stored tokens against the operator's will. Its keys continue (R95). */
  lacksTokens = false;

  constructor(parts: SupervisionParts, appender: Appender) {
    this.#parts = parts;
    this.#appender = appender;
    this.#checker = new Checker({
      ...parts,
      expected: () => appender.expected,
      onLoss: (loss) => appender.noteLoss(loss),
    });
    this.#reporter = new Reporter({
      ...parts,
      report: () => this.#report(),
      onBaseRequest: (request) => appender.requestBases(request),
    });
  }

  /** The age of the last complete check; undefined before the first. */
  get checkAgeMs(): number | undefined {
    const { checkedMs } = this.#checker;
    return checkedMs === undefined ? undefined : Math.round(this.#parts.clock.nowMs() - checkedMs);
  }

  get reportedMicros(): number {
    return this.#reporter.reportedMicros;
  }

  /**
   * Reports a change of the archive's health. The first call also starts the checker, because a round proves
   * that the archive is this cluster's.
   */
  afterRound(): void {
    if (this.#summary === undefined) this.#checker.run().catch(this.#parts.fail);
    const { health, servedRequest, coverage } = this.#appender;
    const { isDamaged, isRestorable, behind } = health;
    const isLacking = this.#parts.omitsTokens !== true && lacksTokens(coverage.index.configuration);
    if (isLacking && !this.lacksTokens) this.#parts.log(`warning: ${lackingTokensText}`);
    this.lacksTokens = isLacking;
    const summary = `${isDamaged} ${isRestorable} ${servedRequest} ${behind} ${this.checkAgeMs === undefined} ${isLacking}`;
    if (summary !== this.#summary) this.#reporter.hurry();
    this.#summary = summary;
  }

  async reportStop(): Promise<void> {
    await Promise.race([this.#reporter.reportStop(), sleep(this.#parts.clock, stopReportMsMax)]);
  }

  close(): void {
    this.#checker.close();
    this.#reporter.close();
  }

  #report(): Report {
    const { marker, location, retries } = this.#parts;
    const { coverage, health, servedRequest } = this.#appender;
    const { isDamaged, behind } = health;
    const { checkAgeMs } = this;
    const lagMs = Math.round(this.#parts.lagMs());
    const failure = retries.lastingError ?? (lagMs > explainedLagMs ? retries.lastError : "");
    const error = [
      behind.length === 0 ? "" : behindText(behind),
      failure,
      this.lacksTokens ? lackingTokensText : "",
    ]
      .filter((text) => text !== "")
      .join("; ");
    return {
      archive: marker.id,
      cluster: coverage.index.cluster,
      location: reportText(location),
      ...(marker.keyspace === undefined ? {} : { keyspace: marker.keyspace }),
      ...timesOf(coverage),
      lag_ms: lagMs,
      ...(checkAgeMs === undefined ? {} : { check_age_ms: checkAgeMs }),
      damaged: isDamaged,
      ...(error === "" ? {} : { error: reportText(error) }),
      ...(servedRequest === undefined ? {} : { base_served: servedRequest }),
    };
  }
}
