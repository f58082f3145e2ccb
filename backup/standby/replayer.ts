import { type Backoff, backoffMs } from "#client/shared";
import { formatTime } from "#proto/times";
import { DamageError } from "../archive/objects.ts";
import { type Archive, openArchive } from "../archive/reader.ts";
import { getCluster, sendJson } from "../base/cluster.ts";
import type { Environment } from "../base/environment.ts";
import { BackupError, ClusterError, isTransient } from "../base/errors.ts";
import type { Store } from "../base/store.ts";
import { ConfigurationReplayer } from "./configuration-replayer.ts";
import { Contact } from "./contact.ts";
import { advance, GapError, planLoad } from "./replay.ts";
import { fetchStatus, type Position, type Status, standbyPath } from "./state.ts";
import { occupiedKeyspaces, StandbyTarget, Stopped } from "./target.ts";

/** The pause after the archive had nothing new. */
const pollMs = 200;
/** A replayer whose archive stands still looks for a promotion after this many polls. */
const idlePollsMax = 5;
const backoff: Backoff = { minMs: 50, maxMs: 2_000 };
/** A lasting failure is reported again after this time. */
const repeatMs = 60_000;

export interface ReplayerOptions {
  /** A cluster that has keys, and has never followed an archive, may lose them. */
  readonly overwrite: boolean;
  /** Rejects unless the operator accepts the effect, which completes "this …". */
  readonly confirm: (effect: string) => Promise<void>;
  /** The id of a position that may be discarded with its data. */
  readonly reload: string | undefined;
  /** Where `kvorum promote` finds the archive, if the store's location is relative. */
  readonly location?: string;
  /** The standby also gets the settings, the keyspaces' options and the stored tokens. */
  readonly withConfiguration?: boolean;
  /** The `follower` of a silent replayer, in whose name this one runs. That one can then still return. */
  readonly substituteFor?: string | undefined;
  /** The most changes in one transaction. Default: the cluster's limit. */
  readonly batchChangesMax?: number;
}

/**
 * Keeps a standby behind an archive (R82). It has no state of its own: after any failure it reads the
 * position again, and a request that was applied meanwhile makes its next one fail.
 */
export class Replayer {
  readonly #context: Environment;
  readonly #store: Store;
  readonly #options: ReplayerOptions;
  readonly #id: string;
  readonly #contact: Contact;
  readonly #configuration: ConfigurationReplayer | undefined;
  #archive: Archive | undefined;
  /** The position has named this process, so any other name there means a takeover. */
  #hasTakenOver: boolean;
  #isConfirmed = false;
  #isStopped = false;
  /** The failures since the last success. */
  #failures = 0;
  #reported = { text: "", atMs: 0 };

  constructor(context: Environment, store: Store, options: ReplayerOptions) {
    this.#context = context;
    this.#store = store;
    this.#options = options;
    this.#id = options.substituteFor ?? context.random.hex(8);
    this.#hasTakenOver = options.substituteFor !== undefined;
    this.#contact = new Contact(context, this.#id, options.location ?? store.location);
    if (options.withConfiguration === true) this.#configuration = new ConfigurationReplayer(context);
  }

  /**
   * Runs until a promotion or a stop.
   * @returns the description of the promotion; undefined after a stop
   * @throws BackupError if only the operator can help
   */
  async run(): Promise<string | undefined> {
    try {
      return await this.#run();
    } finally {
      this.#contact.close();
    }
  }

  async #run(): Promise<string | undefined> {
    const { cluster, log, onStop } = this.#context;
    onStop(() => {
      this.#isStopped = true;
    });
    while (!this.#isStopped) {
      try {
        const status = await fetchStatus(cluster);
        const { position } = status;
        if (position !== undefined && isPromoted(status) && !this.#mayDiscard(status))
          return promotedText(status, position);
        await this.#follow(status);
      } catch (error) {
        if (!(error instanceof Stopped)) await this.#backOff(error);
      }
    }
    log("stopped following; a restart resumes");
    return undefined;
  }

  /** A new position gets a new id, so the same command line discards data at most once. */
  #mayDiscard({ position, state }: Status): boolean {
    return position !== undefined && position.id === this.#options.reload && state !== "promoting";
  }

  /** Returns when the status must be read again. */
  async #follow(status: Status): Promise<void> {
    this.#archive ??= await openArchive(this.#store);
    const context = this.#context;
    const archive = this.#archive;
    const checkStop = this.#checkStop;
    const withConfiguration = this.#configuration !== undefined;
    await this.#contact.refresh(archive);
    const target = await this.#attach(archive, status);
    this.#contact.start();
    try {
      for (let idlePolls = 0; idlePolls < idlePollsMax; await this.#contact.refresh(archive)) {
        checkStop();
        const { phase } = target.position;
        await this.#configuration?.follow(archive.index.configuration, phase === "loading");
        const hasAdvanced = await advance({ context, archive, target, checkStop, withConfiguration });
        if (phase === "loading" || this.#failures > 0) this.#report(followingText(archive, target.position));
        this.#failures = 0;
        this.#contact.error = undefined;
        idlePolls = hasAdvanced ? 0 : idlePolls + 1;
        if (!hasAdvanced) await context.sleep(pollMs);
      }
    } catch (error) {
      if (!(error instanceof GapError || error instanceof DamageError)) throw error;
      throw withReload(error.message, target.position);
    }
  }

  readonly #checkStop = (): void => {
    if (this.#isStopped) throw new Stopped();
  };

  /** Makes the position this process's own. */
  async #attach(archive: Archive, status: Status): Promise<StandbyTarget> {
    const { position, revision } = status;
    const isOwn = position?.follower === this.#id;
    if (!isOwn && this.#hasTakenOver)
      throw new BackupError("failed", "another follower has taken over this standby");
    const isNew = position === undefined || this.#mayDiscard(status);
    if (!isNew && position.archive !== archive.id) {
      const what = `this standby follows archive ${position.archive}, but ${archive.store.location} is ${archive.id}`;
      throw withReload(what, position);
    }
    const ownPosition = isNew ? await this.#begin(archive, status) : { ...position, follower: this.#id };
    const target = new StandbyTarget(
      this.#context.cluster,
      ownPosition,
      revision,
      this.#checkStop,
      this.#options.batchChangesMax,
    );
    if (!isOwn) await target.flush(ownPosition);
    if (!this.#hasTakenOver) this.#report(followingText(archive, ownPosition));
    this.#hasTakenOver = true;
    return target;
  }

  /** Checks everything that can be checked, and only then makes the cluster reject writes. */
  async #begin(archive: Archive, { position, serial, state }: Status): Promise<Position> {
    const context = this.#context;
    const { location } = archive.store;
    const { cluster, cluster_id: id, closed } = await getCluster(context.cluster);
    if (closed === true)
      throw new BackupError(
        "unavailable",
        `cluster ${cluster} is closed: to make it a standby, run kvorum open`,
      );
    if (id === archive.index.cluster) {
      const what = `${location} is the archive of cluster ${cluster} itself: give the standby's --url`;
      throw new BackupError("failed", what);
    }
    if (archive.restorableRanges().length === 0 && archive.tailDamage === undefined)
      throw new BackupError("unavailable", `${location} has no complete base yet`);
    const [occupied] = await occupiedKeyspaces(context.cluster, 1);
    if (occupied !== undefined && position === undefined) {
      await this.#checkUnclaimed();
      await this.#confirmOverwrite(`cluster ${cluster}`, occupied);
    }
    this.#report(`verifying ${location}`);
    const { start } = await planLoad({ context, archive, checkStop: this.#checkStop }, "latest");
    // The verification takes long, and a promotion during it must not be reversed.
    const wanted = { serial: state === "primary" ? serial + 1 : serial };
    const entered = (await sendJson(context.cluster, "PUT", standbyPath, wanted)) as Status;
    const [written] = occupied === undefined ? await occupiedKeyspaces(context.cluster, 1) : [];
    if (written !== undefined && position === undefined) {
      await this.#checkUnclaimed();
      this.#report("a client has written meanwhile; to accept writes again: kvorum promote");
      await this.#confirmOverwrite(`cluster ${cluster}`, written);
    }
    const identity = { id: context.random.hex(4), archive: archive.id, follower: this.#id };
    return { ...identity, serial: entered.serial, phase: "loading", load: start };
  }

  /** The keys that were found are a client's only if the cluster still has no position. */
  async #checkUnclaimed(): Promise<void> {
    if ((await fetchStatus(this.#context.cluster)).position === undefined) return;
    throw new ClusterError("failed", "another follower has begun to load this standby", { code: "conflict" });
  }

  async #confirmOverwrite(cluster: string, keyspace: string): Promise<void> {
    if (!this.#options.overwrite) {
      const advice = "follow into an empty cluster, or delete all its data with --overwrite";
      throw new BackupError("failed", `${cluster} has keys in keyspace ${keyspace}: ${advice}`);
    }
    if (!this.#isConfirmed)
      await this.#options.confirm(`permanently deletes all keys and keyspaces of ${cluster}`);
    this.#isConfirmed = true;
  }

  /** @throws the error unless a later attempt can succeed */
  async #backOff(error: unknown): Promise<void> {
    // A node may learn late of the standby's state or of a keyspace, and the status explains a conflict.
    const code = error instanceof ClusterError ? error.problem.code : undefined;
    const isOutdated = code === "conflict" || code === "standby" || code === "no_such_keyspace";
    if (!isOutdated && !isTransient(error)) throw error;
    if (error instanceof Error && (!isOutdated || this.#failures > 0)) {
      this.#contact.error = error.message;
      this.#report(`${error.message}; retrying`);
    }
    const pauseMs = backoffMs(backoff, this.#failures);
    this.#failures += 1;
    await this.#context.sleep(pauseMs);
  }

  #report(text: string): void {
    const { clock, log } = this.#context;
    if (text === this.#reported.text && clock.nowMs() - this.#reported.atMs < repeatMs) return;
    this.#reported = { text, atMs: clock.nowMs() };
    log(text);
  }
}

function isPromoted({ state, position }: Status): boolean {
  return state === "primary" || position?.phase === "promoted";
}

function promotedText({ state }: Status, { id, time }: Position): string {
  const at = time === undefined ? "" : ` at its source's time ${formatTime(time)}`;
  const next =
    state === "promoting"
      ? "it still rejects writes until kvorum promote has finished"
      : `to discard all its data and follow again, add --reload ${id}`;
  return `the cluster was promoted${at}, and follows no archive\n  ${next}\n`;
}

function followingText({ store, marker }: Archive, { phase, time }: Position): string {
  const partial = marker.keyspace === undefined ? "" : ` (partial: only keyspace ${marker.keyspace})`;
  if (phase === "loading" || time === undefined) return `loading ${store.location}${partial}`;
  return `following ${store.location} from ${formatTime(time)}${partial}`;
}

function withReload(what: string, { id, phase }: Position): BackupError {
  const state = phase === "following" ? "\n  the standby keeps its data, and can be promoted" : "";
  const remedy = `to discard its data and load the archive's latest state, add --reload ${id}`;
  return new BackupError("failed", `${what}${state}\n  ${remedy}`);
}
