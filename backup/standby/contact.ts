import { type ApiType, reportText, standbyContactEveryMs, standbySilentMs } from "#proto";
import type { Archive } from "../archive/reader.ts";
import { sendJson } from "../base/cluster.ts";
import type { Environment } from "../base/environment.ts";
import { asUndefined, hasCode } from "../base/errors.ts";
import { standbyPath } from "./state.ts";

/** How long an archive must be without a new segment to count as stopped, beyond its archiver's pauses. */
const stillMsMin = 15_000;
/** The limit of that time. It exceeds the longest `--interval` of an archiver. */
export const stillMsMax = 75_000;

/** A poll that reached the end of the archive, with the time at which it began. */
interface Poll {
  readonly archive: Archive;
  readonly atMs: number;
  readonly isStopped: boolean;
}

/**
 * Tells a standby what its replayer knows of the archive's end (R94). It has its own timer, so that it also
 * reports during a long load or while the store is down, and no failure of it stops the replay.
 */
export class Contact {
  /** Why the replayer is retrying. */
  error: string | undefined;
  readonly #context: Environment;
  readonly #replayerId: string;
  readonly #location: string;
  #seen: Poll | undefined;
  /** The checksum of the last segment, and when this process first saw it. No wall clock is involved. */
  #last = { sha256: "", sinceMs: 0 };
  #state: "idle" | "running" | "closed" = "idle";
  #cancel = (): void => {};

  constructor(context: Environment, replayerId: string, location: string) {
    this.#context = context;
    this.#replayerId = replayerId;
    this.#location = location;
  }

  /** Polls the archive for its end. The result covers every segment that was stored before the call. */
  async refresh(archive: Archive): Promise<void> {
    const { clock } = this.#context;
    const atMs = clock.nowMs();
    // After an absence the next segment may be pruned or lost, which looks like the end without a list.
    const wasAbsent = this.#seen !== undefined && atMs - this.#seen.atMs > standbySilentMs;
    await (wasAbsent ? archive.relist() : archive.refresh());
    // An archive that was deleted or damaged has no end that a promotion could rely on.
    const { tail, tailDamage } = archive;
    if (tail === undefined || tailDamage !== undefined) return;
    if (tail.sha256 !== this.#last.sha256) this.#last = { sha256: tail.sha256, sinceMs: clock.nowMs() };
    // An archiver notices the end of its pause only at its next round, which can take as long again.
    const stillMs = Math.min(stillMsMin + 2 * tail.head.pauseMs, stillMsMax);
    this.#seen = { archive, atMs, isStopped: atMs - this.#last.sinceMs >= stillMs };
  }

  /** Starts the periodic reports. Call it once the position names this replayer. */
  start(): void {
    if (this.#state !== "idle") return;
    this.#state = "running";
    void this.#run();
  }

  close(): void {
    this.#state = "closed";
    this.#cancel();
  }

  async #run(): Promise<void> {
    if (this.#seen !== undefined) await this.#send(this.#seen);
    if (this.#state === "closed") return;
    this.#cancel = this.#context.clock.after(standbyContactEveryMs, () => void this.#run());
  }

  async #send(poll: Poll): Promise<void> {
    const { cluster } = this.#context;
    const put = (archive: ApiType<"FollowedArchive">): Promise<unknown> =>
      sendJson(cluster, "PUT", `${standbyPath}/contact`, { follower: this.#replayerId, archive });
    const report = this.#report(poll);
    await put({ ...report, stopped: poll.isStopped })
      // A node of cluster version 11 may reject `stopped`, and a replayer is upgraded before its nodes.
      .catch((error: unknown) => (hasCode(error, "bad_parameter") ? put(report) : Promise.reject(error)))
      // The replay meets a failure of the cluster too, and reports it.
      .catch(asUndefined);
  }

  #report({ archive, atMs }: Poll): ApiType<"FollowedArchive"> {
    const { keyspace } = archive.marker;
    return {
      location: reportText(this.#location),
      ...(keyspace === undefined ? {} : { keyspace }),
      end: archive.endMicros,
      restorable_end: archive.restorableRanges().at(-1)?.toMicros ?? 0,
      read_age_ms: Math.round(this.#context.clock.nowMs() - atMs),
      ...(this.error === undefined ? {} : { error: reportText(this.error) }),
    };
  }
}
