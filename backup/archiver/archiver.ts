import { archiveLimits } from "#proto";
import { formatTime } from "#proto/times";
import { rangesOf, recordedCoverage } from "../archive/archive-index.ts";
import type { Loss } from "../archive/losses.ts";
import { markerName } from "../archive/objects.ts";
import { Archive, openArchive } from "../archive/reader.ts";
import type { Tail } from "../archive/segments.ts";
import { partialText } from "../archive/warnings.ts";
import { ensureArchive, SegmentWriter } from "../archive/writer.ts";
import { sleep } from "../base/environment.ts";
import { BackupError } from "../base/errors.ts";
import type { Store } from "../base/store.ts";
import { lackingTokensText, lacksTokens } from "../format/configuration.ts";
import { Appender, type AppenderParts, type ArchiverOptions, paceJitterMs } from "./appender.ts";
import { LastWrites, lastWritesMsMax } from "./last-writes.ts";
import { findReplacedSegment, restoreMarker, tailAfterLostIndex } from "./lost-objects.ts";
import { FatalError, Retries } from "./retries.ts";
import { Supervision } from "./supervision.ts";

/** A waiting archiver takes over when the other one's next segment is this much overdue. */
const takeOverMs = 5_000;
/** A stop gives up on the last segment this long after the limit of the last writes. */
const lastSegmentMsMax = 2_500;
/** No archiver pauses longer between two segments. */
const pauseMsMax = 60_000;
/** Above this lag, plus the interval between segments, the archiver is not ready. */
const readyLagMsMax = 60_000;

export type ArchiverParts = ArchiverOptions &
  Pick<AppenderParts, "store" | "source" | "clock" | "log" | "random" | "compress"> & {
    /** Where users of the cluster find the archive, if the store's location is relative. */
    readonly location?: string;
  };

export interface ArchiverStatus {
  /** Whether this archiver writes the archive, and does not wait for another one. */
  readonly isActive: boolean;
  /** The age of the latest state that can be restored; before there is one, the age of the archiver. */
  readonly lagMs: number;
  /** When an object was last stored, in µs since 1970; 0 if none was. */
  readonly storedMicros: number;
  readonly bytes: number;
  readonly objects: number;
  readonly errors: Readonly<Record<"store" | "cluster", number>>;
  /** Why the archive cannot be relied on (R94). It names no object and no location. */
  readonly problem: string | undefined;
  readonly isDamaged: boolean;
  readonly isPartial: boolean;
  readonly lacksTokens: boolean;
  /** The start of the last complete check, and the last recorded report, in µs since 1970; 0 without one. */
  readonly checkedMicros: number;
  readonly reportedMicros: number;
}

/**
 * Keeps an archive up to date (R80). It holds no state that the archive lacks, so it may die at any point. Of
 * several archivers one writes; the others wait until it stops.
 */
export class Archiver {
  readonly #parts: AppenderParts;
  readonly #startMicros: number;
  readonly #location: string;
  readonly #stored = { storedMicros: 0, bytes: 0, objects: 0 };
  #archive: Archive | undefined;
  #appender: Appender | undefined;
  #supervision: Supervision | undefined;
  #cancelStopLimit = (): void => {};
  #isStopping = false;
  #isWoken = false;
  #endWait = (): void => {};
  #end: { resolve: () => void; reject: (error: unknown) => void } = { resolve: () => {}, reject: () => {} };

  constructor(parts: ArchiverParts) {
    this.#startMicros = parts.clock.wallMicros();
    this.#location = parts.location ?? parts.store.location;
    this.#parts = {
      ...parts,
      store: this.#counted(parts.store),
      retries: new Retries(parts.clock, parts.random.fork("retries"), parts.log),
      wake: () => {
        this.#isWoken = true;
        this.#endWait();
      },
      fail: (error) => this.#end.reject(error),
    };
  }

  get status(): ArchiverStatus {
    const { clock, retries, keyspace } = this.#parts;
    const checkAgeMs = this.#supervision?.checkAgeMs;
    return {
      isActive: this.#appender !== undefined,
      lagMs: this.#lagMs,
      ...this.#stored,
      errors: retries.errors,
      problem: this.#problem,
      isDamaged: this.#appender?.health.isDamaged ?? false,
      isPartial: keyspace !== undefined,
      lacksTokens: this.#supervision?.lacksTokens ?? false,
      checkedMicros: checkAgeMs === undefined ? 0 : clock.wallMicros() - checkAgeMs * 1_000,
      reportedMicros: this.#supervision?.reportedMicros ?? 0,
    };
  }

  get #safeMicros(): number {
    if (this.#appender !== undefined) return this.#appender.health.safeMicros;
    const tail = this.#archive?.tail;
    if (tail === undefined) return 0;
    return (
      rangesOf(recordedCoverage(tail.index, tail.head.untilMicros), this.#parts.keyspace).at(-1)?.toMicros ??
      0
    );
  }

  /**
   * The age of the latest restorable state. The wall clock alone would hide any lag while it is behind the
   * commit times, as after a revision floor (R95).
   */
  get #lagMs(): number {
    const { clock } = this.#parts;
    const ageMs = (clock.wallMicros() - (this.#safeMicros || this.#startMicros)) / 1_000;
    const waitedMs = this.#appender === undefined ? 0 : clock.nowMs() - this.#appender.health.safeMs;
    return Math.max(ageMs, waitedMs);
  }

  /**
   * Why the archive cannot be relied on. A waiting archiver checks nothing, and relies on the losses that the
   * active one records.
   */
  get #problem(): string | undefined {
    if (this.#appender?.health.isDamaged === true)
      return "the archive is damaged, and a new base is not complete yet";
    if (this.#safeMicros === 0) return "no time is restorable yet";
    if (this.#lagMs > readyLagMsMax + this.#parts.intervalMs) return "the archive is not recent";
    if (this.#supervision === undefined) return undefined;
    const { checkAgeMs = Number.POSITIVE_INFINITY } = this.#supervision;
    return checkAgeMs > archiveLimits.checkAgeMsMax ? "the archive has no recent check" : undefined;
  }

  /**
   * Resolves after `stop`.
   * @throws BackupError if the archive or the cluster is the wrong one, or the last writes are not archived
   */
  run(): Promise<void> {
    return new Promise<void>((resolve, reject) => {
      this.#end = { resolve, reject };
      this.#follow().then(resolve, reject);
    }).finally(() => {
      this.#isStopping = true;
      this.#appender?.close();
      this.#supervision?.close();
    });
  }

  /** Archives the writes up to now if it can. A base in progress is given up. */
  stop(): void {
    if (this.#isStopping) return;
    this.#isStopping = true;
    this.#parts.wake();
    if (this.#appender === undefined) this.#end.resolve();
    else {
      const what = `stopped without a last segment: ${this.#parts.retries.lastError || "it took too long"}`;
      this.#cancelStopLimit = this.#parts.clock.after(lastWritesMsMax(this.#parts) + lastSegmentMsMax, () =>
        this.#end.reject(new BackupError("unavailable", what)),
      );
    }
  }

  async #follow(): Promise<void> {
    const { store, retries, log, random, keyspace } = this.#parts;
    let archive = await this.#open();
    if (keyspace !== undefined) log(`warning: ${partialText(store.location, keyspace)}`);
    this.#archive = archive;
    /** No check would find this loss again, so the archiver takes over at once to record it. */
    let replaced: Loss | undefined;
    while (!this.#isStopping) {
      const { tail, loss } = await this.#endOf(archive);
      const untilMicros = tail?.head.untilMicros ?? 0;
      log(`archiving to ${store.location}${untilMicros === 0 ? "" : `, after ${formatTime(untilMicros)}`}`);
      const writer = new SegmentWriter(store, archive.id, tail, random.hex(8));
      const appender = new Appender(this.#parts, writer);
      if (loss !== undefined) appender.noteLoss(loss);
      if (replaced !== undefined) appender.noteLoss(replaced);
      if (await this.#append(appender, archive)) return;
      // The first segment of an appender records the losses that it was given.
      if (writer.tail !== tail) replaced = undefined;
      retries.hasWorked = true;
      // The known tail may be pruned, so that no later segment follows it.
      archive = await retries.run("the archive", () => openArchive(store));
      this.#archive = archive;
      replaced ??= await retries.run("the archive", () => findReplacedSegment(archive, writer.tail));
      if (replaced !== undefined) continue;
      log(`another follower writes to ${store.location}; waiting until it stops`);
      await this.#awaitTakeover(archive);
    }
  }

  /** @throws BackupError if the last segments are damaged in a way that an operator should see first */
  async #endOf(archive: Archive): Promise<{ readonly tail: Tail | undefined; readonly loss?: Loss }> {
    const { tail, tailDamage } = archive;
    if (tailDamage === undefined) return { tail };
    const end = await this.#parts.retries.run("the archive", () => tailAfterLostIndex(archive));
    if (end !== undefined) return end;
    const fix = "repair it from a copy, or use another destination; kvorum backup verify lists the damage";
    throw new BackupError("failed", `${tailDamage.message}\n  ${fix}`);
  }

  /**
   * Opens or creates the archive. The cluster is checked first, so that a wrong argument leaves no archive
   * behind.
   */
  async #open(): Promise<Archive> {
    const { store, source, retries, keyspace, random, omitsTokens = false } = this.#parts;
    const names = await retries.run("the archive", () => store.list(""));
    if (names.includes("segments") && !names.includes(markerName))
      await retries.run("the archive", () => restoreMarker(store, keyspace));
    if (names.length === 0) {
      const { keyspaces, configuration } = await retries.run("the list of keyspaces", () => source.survey());
      if (keyspace !== undefined && !keyspaces.some(({ name }) => name === keyspace))
        throw new BackupError("notFound", `keyspace ${keyspace} does not exist`);
      if (keyspace === undefined && !omitsTokens && lacksTokens(configuration))
        throw new FatalError("failed", lackingTokensText);
    }
    return retries.run("the archive", async () => {
      const marker = await ensureArchive(store, { id: random.hex(16), keyspace }).catch((error: unknown) => {
        const isFinal = error instanceof BackupError && error.kind === "failed";
        throw isFinal ? new FatalError(error.kind, error.message) : error;
      });
      const archive = new Archive(store, marker);
      await archive.refresh();
      return archive;
    });
  }

  /** @returns true after a stop, false if another archiver has taken over */
  async #append(appender: Appender, { marker }: Archive): Promise<boolean> {
    const { clock, intervalMs } = this.#parts;
    const parts = { ...this.#parts, marker, location: this.#location, lagMs: () => this.#lagMs };
    const supervision = new Supervision(parts, appender);
    this.#appender = appender;
    this.#supervision = supervision;
    for (;;) {
      const startMs = clock.nowMs();
      // Paced feeds start the next round, so the timer leaves them some time once they have started one.
      const endMs = startMs + intervalMs + (this.#isWoken ? paceJitterMs : 0);
      this.#isWoken = false;
      if (this.#isStopping) {
        const lastWrites = new LastWrites(this.#parts, appender);
        if (!(await lastWrites.archive())) break;
        this.#cancelStopLimit();
        await supervision.reportStop();
        lastWrites.check();
        return true;
      }
      if (!(await appender.round(false))) break;
      supervision.afterRound();
      await this.#wait(endMs - clock.nowMs());
    }
    appender.close();
    supervision.close();
    this.#appender = undefined;
    this.#supervision = undefined;
    return this.#isStopping;
  }

  async #awaitTakeover(archive: Archive): Promise<void> {
    const { clock, retries, intervalMs } = this.#parts;
    for (let seenMs = clock.nowMs(); !this.#isStopping; await sleep(clock, intervalMs)) {
      if (await retries.run("the archive", () => archive.refresh())) seenMs = clock.nowMs();
      // Without a tail the archive was deleted, and the other archiver may be about to continue it.
      const pauseMs = archive.tail?.head.pauseMs ?? pauseMsMax;
      if (pauseMs === 0 || clock.nowMs() - seenMs >= pauseMs + takeOverMs) return;
    }
  }

  async #wait(ms: number): Promise<void> {
    if (this.#isWoken || ms <= 0) return;
    let cancel = (): void => {};
    await new Promise<void>((resolve) => {
      this.#endWait = resolve;
      cancel = this.#parts.clock.after(ms, resolve);
    });
    cancel();
  }

  #counted(store: Store): Store {
    return {
      location: store.location,
      read: (name) => store.read(name),
      list: (folder) => store.list(folder),
      remove: (name) => store.remove(name),
      create: async (name, bytes) => {
        if (!(await store.create(name, bytes))) return false;
        this.#stored.storedMicros = this.#parts.clock.wallMicros();
        this.#stored.bytes += bytes.length;
        this.#stored.objects += 1;
        return true;
      },
    };
  }
}
