import { type ApiType, reportText, standbyContactEveryMs, standbySilentMs } from "#proto";
import type { Archive } from "../archive/reader.ts";
import { sendJson } from "../base/cluster.ts";
import type { Environment } from "../base/environment.ts";
import { asUndefined } from "../base/errors.ts";
import { standbyPath } from "./state.ts";

/** A poll that reached the end of the archive, with the time at which it began. */
interface Poll {
  readonly archive: Archive;
  readonly atMs: number;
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
  #state: "idle" | "running" | "closed" = "idle";
  #cancel = (): void => {};

  constructor(context: Environment, replayerId: string, location: string) {
    this.#context = context;
    this.#replayerId = replayerId;
    this.#location = location;
  }

  /** Polls the archive for its end. The result covers every segment that was stored before the call. */
  async refresh(archive: Archive): Promise<void> {
    const atMs = this.#context.clock.nowMs();
    // After an absence the next segment may be pruned or lost, which looks like the end without a list.
    const wasAbsent = this.#seen !== undefined && atMs - this.#seen.atMs > standbySilentMs;
    await (wasAbsent ? archive.relist() : archive.refresh());
    // An archive that was deleted or damaged has no end that a promotion could rely on.
    const hasEnd = archive.tail !== undefined && archive.tailDamage === undefined;
    if (hasEnd) this.#seen = { archive, atMs };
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
    const contact = { follower: this.#replayerId, archive: this.#report(poll) };
    // The replay meets a failure of the cluster too, and reports it.
    await sendJson(this.#context.cluster, "PUT", `${standbyPath}/contact`, contact).catch(asUndefined);
  }

  #report({ archive, atMs }: Poll): ApiType<"FollowedArchive"> {
    const { keyspace } = archive.marker;
    return {
      location: reportText(this.#location),
      ...(keyspace === undefined ? {} : { keyspace }),
      end: archive.endMicros,
      restorable_end: archive.restorableRanges().at(-1)?.toMicros ?? 0,
      ...(archive.lastWriteMicros === 0 ? {} : { last_write: archive.lastWriteMicros }),
      read_age_ms: Math.round(this.#context.clock.nowMs() - atMs),
      ...(this.error === undefined ? {} : { error: reportText(this.error) }),
    };
  }
}
