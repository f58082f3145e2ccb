/**
 * Before a promotion, waits until the archive has stopped advancing and the standby has all of it (R94).
 * @module
 */
import {
  type ApiType,
  advancingText,
  promotionObstacle,
  standbyContactEveryMs,
  standbySilentMs,
} from "#proto";
import type { Environment } from "../base/environment.ts";
import { BackupError } from "../base/errors.ts";
import type { Store } from "../base/store.ts";
import { stillMsMax } from "./contact.ts";
import { Replayer } from "./replayer.ts";
import { fetchStatus, type Status } from "./state.ts";

const pollMs = 250;
/** A replayer that has missed two contacts is silent. */
const contactAgeMsMax = 2.5 * standbyContactEveryMs;
/** The last segments of a primary that has just stopped may arrive this long after the wait began. */
const lastSegmentsMs = 5_000;

export interface ArchiveAccess {
  /** Replaces the location that the replayer has reported. */
  readonly location: string | undefined;
  readonly openStore: (location: string) => Promise<Store>;
}

/** A standby's status at the end of a wait, and the request that promotes it. */
export interface Promotable {
  readonly status: Status;
  readonly promotion: ApiType<"Promotion">;
}

/** One of the replayer's polls of the archive. Its time is by this process's monotonic clock. */
interface Poll {
  readonly endMicros: number;
  readonly atMs: number;
}

/**
 * Applies the archive in this process if the replayer is silent.
 * @param first - the status of a standby that is following
 * @throws BackupError if the archive advances, or may have writes that the standby lacks
 */
export async function awaitArchiveEnd(
  context: Environment,
  first: Status,
  access: ArchiveAccess,
): Promise<Promotable> {
  const { cluster, clock, sleep, log } = context;
  const startMs = clock.nowMs();
  using substitute = new Substitute(context);
  let firstPoll: Poll | undefined;
  let progressMs = startMs;
  log("waiting until the archive has stopped advancing, and the standby has all of it");
  for (let status = first, before = first; ; before = status, status = await fetchStatus(cluster)) {
    const { state, contact } = status;
    if (state !== "following" && state !== "loading") return { status, promotion: {} };
    const { end = 0, read_age_ms: readAgeMs = Infinity, stopped } = contact?.archive ?? {};
    const poll = { endMicros: end, atMs: clock.nowMs() - readAgeMs };
    const obstacle = state === "loading" ? "the standby is loading" : promotionObstacle(status);
    // The replayer may have died, and the archiver returned, since a poll that preceded this command.
    if (obstacle === undefined && poll.atMs >= startMs) return { status, promotion: {} };

    if (obstacle === advancingText) {
      if (poll.atMs >= startMs + lastSegmentsMs) firstPoll ??= poll;
      const { endMicros, atMs } = firstPoll ?? poll;
      const isOverdue = poll.atMs - atMs >= stillMsMax;
      if (end > endMicros || (isOverdue && stopped === false)) throw refusal(obstacle);
      // A report lacks `stopped` if the replayer or the node is of cluster version 11.
      if (isOverdue && status.position?.time === end) return { status, promotion: { until: end } };
      if (!isOverdue) progressMs = clock.nowMs();
    }
    if (status.revision !== before.revision) progressMs = clock.nowMs();

    const isStalled = clock.nowMs() - progressMs > standbySilentMs;
    const isSilent = contact === undefined ? isStalled : contact.age_ms > contactAgeMsMax;
    const location = access.location ?? contact?.archive.location;
    if (isSilent && location !== undefined && !substitute.hasStarted) {
      log(`the replayer is silent, so this command applies ${location}`);
      substitute.start(await access.openStore(location), location, status.position?.follower);
      progressMs = clock.nowMs();
    } else if (isStalled)
      throw refusal(`${obstacle ?? staleText}\n  ${substitute.lastMessage ?? replayerAdvice}`);
    await sleep(pollMs);
  }
}

const staleText = "the replayer has stopped polling the archive";
const replayerAdvice = "check kvorum restore --follow and kvorum backup verify, and repeat the command";

function refusal(reason: string): BackupError {
  const force = "--force promotes anyway, which can lose writes and leave two writable clusters";
  return new BackupError("failed", `${reason}\n  ${force}`);
}

/** A replayer that takes the place of a silent one until the wait ends. */
class Substitute {
  hasStarted = false;
  /** The replayer's last event or its failure, which explains a wait that makes no progress. */
  lastMessage: string | undefined;
  readonly #context: Environment;
  #stop = (): void => {};

  constructor(context: Environment) {
    this.#context = context;
  }

  start(store: Store, location: string, substituteFor: string | undefined): void {
    this.hasStarted = true;
    const log = (text: string): void => {
      this.lastMessage = text;
    };
    const onStop = (stop: () => void): void => {
      this.#stop = stop;
    };
    const options = { location, substituteFor, overwrite: false, reload: undefined, confirm: async () => {} };
    new Replayer({ ...this.#context, log, onStop }, store, options).run().catch((error: unknown) => {
      if (!(error instanceof BackupError)) throw error;
      log(error.message);
    });
  }

  [Symbol.dispose](): void {
    this.#stop();
  }
}
