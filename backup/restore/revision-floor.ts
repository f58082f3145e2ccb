import { floorLeadMsMax } from "#proto";
import { formatTime } from "#proto/times";
import { fetchOne, longRequestMsMax } from "../base/cluster.ts";
import type { Environment } from "../base/environment.ts";
import { asUndefined, BackupError } from "../base/errors.ts";

/**
 * If the source is at most this far ahead, the restore waits for the cluster's clock, which needs no admin
 * token. Clocks and their readings can differ by that much.
 */
const waitedMsMax = 2_000;
/** How far after the end of a source its lost cluster may have issued revisions, which clients still hold. */
const lostWritesMicros = 60_000_000;

/**
 * Keeps the revisions of a restore, and of all later writes, above those of its source (R95). Revisions are
 * clock readings, so that needs work only if the cluster's clock is behind the source's.
 */
export class RevisionFloor {
  readonly #context: Environment;
  /** The cluster's clock has passed this time. */
  #passedMicros = 0;
  /** The revision that later writes must exceed; 0 while no floor is needed. */
  #revision = 0;
  /** Why a restore goes on without the floor. */
  #obstacle: string | undefined;
  #hasWarned = false;

  constructor(context: Environment) {
    this.#context = context;
  }

  /** Whether the cluster's clock is behind, so that a lower revision does not prove an earlier write. */
  get isNeeded(): boolean {
    return this.#revision > 0;
  }

  get revision(): number {
    return this.#revision;
  }

  /** Compares the clocks, and changes nothing. */
  async check(lastRevision: number): Promise<void> {
    if (lastRevision <= this.#passedMicros) return;
    this.#passedMicros = await this.#clusterMicros();
    const leadMs = (lastRevision - this.#passedMicros) / 1_000;
    if (leadMs > waitedMsMax) this.#revision = Math.max(this.#revision, lastRevision);
    else if (leadMs > 0) await this.#context.sleep(Math.ceil(leadMs));
  }

  /**
   * Like `check`, for a cluster that replaces the source. Its floor also covers the lost writes.
   * @throws BackupError if the source is too far ahead
   */
  async checkReplacing(lastRevision: number): Promise<void> {
    await this.check(lastRevision);
    if (this.isNeeded) await this.check(lastRevision + lostWritesMicros);
    if (this.#revision - this.#passedMicros > floorLeadMsMax * 1_000)
      throw new BackupError("failed", `${this.#behindText}: correct the clocks of its hosts`);
  }

  /**
   * Raises the clocks of the keyspaces' shards, if that is needed.
   * @throws BackupError
   */
  async raise(keyspaces: readonly string[]): Promise<void> {
    const revision = this.#revision;
    for (const keyspace of this.isNeeded ? keyspaces : []) {
      const request = {
        method: "POST",
        path: "/v1/admin/floor",
        headers: { "content-type": "application/json" },
        body: JSON.stringify({ keyspace, revision }),
        harmless: true,
        defaultTimeoutMs: longRequestMsMax,
      } as const;
      await this.#context.cluster.open().call(request);
    }
  }

  /**
   * Like `raise`, but a rejection is left to `warnOnce`: a restore works with a `write` token, and at any
   * error of the clock.
   */
  async raiseIfAllowed(keyspaces: readonly string[]): Promise<void> {
    if (this.#obstacle !== undefined) return;
    try {
      await this.raise(keyspaces);
    } catch (error) {
      if (!(error instanceof BackupError) || error.kind === "unavailable" || error.kind === "unknown")
        throw error;
      this.#obstacle = error.message;
    }
  }

  warnOnce(): void {
    if (!this.isNeeded || this.#hasWarned) return;
    this.#hasWarned = true;
    const { log } = this.#context;
    if (this.#obstacle === undefined)
      return log(
        `warning: ${this.#behindText}, so its revisions were raised: correct the clocks of its hosts`,
      );
    const what = `${this.#behindText}, and its revisions cannot be raised: ${this.#obstacle}`;
    const risk =
      "new revisions are below the source's, so a later restore with --merge may revert new writes";
    const fix = "correct the clocks of its hosts, or use an admin token";
    log(`warning: ${what}\n  ${risk}\n  ${fix}`);
  }

  /**
   * Reads the cluster's clock. A proxy may replace the `Date` header, so the header is used only if the token
   * cannot read the standby status.
   */
  async #clusterMicros(): Promise<number> {
    const { cluster } = this.#context;
    const status = await fetchOne<"Standby">(cluster, "/v1/admin/standby").catch(asUndefined);
    return status?.time ?? (await cluster.nowMicros());
  }

  get #behindText(): string {
    const clock = formatTime(this.#passedMicros);
    return `the source reaches ${formatTime(this.#revision)}, but the cluster's clock shows ${clock}`;
  }
}
