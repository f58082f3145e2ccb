import type { Compaction, DiskUsage, StorageRequest, StorageStatus } from "#proto";
import type { Host } from "#raft/host";
import type { Cancel, Clock, Logger } from "#runtime";
import { type Ballast, compactAll, liveBytes } from "#storage";
import type { NodeEngine } from "./node-engine.ts";

const mebibyte = 2 ** 20;

/** When a node counts as quiet, and what is then worth freeing. */
export interface QuietLimits {
  /** A node is quiet if it writes less than `writtenBytesMax` in one interval. */
  readonly intervalMs: number;
  readonly writtenBytesMax: number;
  /** Journal and WAL are flushed from this size, which a shrunk journal reaches only after several MiB. */
  readonly flushBytesMin: number;
  /** Raft logs are truncated from this total size, and before every flush. */
  readonly logBytesMin: number;
}

const quietLimits: QuietLimits = {
  intervalMs: 10_000,
  writtenBytesMax: mebibyte / 2,
  flushBytesMin: 32 * mebibyte,
  logBytesMin: 4 * mebibyte,
};

/** If listing the files takes longer, a request gets the previous sizes. */
const measureWaitMs = 500;

/** A node's view of its own disk. */
export interface DiskOptions {
  readonly measure: (done: (usage: DiskUsage) => void) => void;
  readonly ballast?: Ballast;
  /** The simulator uses small limits. */
  readonly quiet?: QuietLimits;
}

const emptyDisk: DiskUsage = { tables: 0, blobs: 0, wal: 0, journal: 0, ballast: 0, other: 0 };

interface DiskKeeperParts extends Partial<DiskOptions> {
  readonly engine: NodeEngine;
  readonly host: Pick<Host, "logBytes" | "prepareCompaction">;
  readonly clock: Clock;
  readonly logger: Logger;
}

/**
 * Frees the space that only a busy node needs: Raft logs, journal, WAL and ballast (ADR 36). It also measures
 * the disk, and runs the compactions that an operator requests.
 */
export class DiskKeeper {
  readonly #parts: DiskKeeperParts;
  readonly #limits: QuietLimits;
  #usage: DiskUsage = emptyDisk;
  readonly #awaitingUsage: (() => void)[] = [];
  #isMeasuring = false;
  #compaction: Compaction | undefined;
  #cancel: Cancel | undefined;
  #stopped = false;

  constructor(parts: DiskKeeperParts) {
    this.#parts = parts;
    this.#limits = parts.quiet ?? quietLimits;
  }

  /** The latest measurement, which is usually at most one interval old. */
  get usage(): DiskUsage {
    return this.#usage;
  }

  start(): void {
    this.#measure(() => this.#checkLater());
  }

  stop(): void {
    this.#stopped = true;
    this.#cancel?.();
  }

  /** A request to compact while a compaction runs joins that one. */
  serve({ action }: StorageRequest, done: (status: StorageStatus) => void): void {
    if (action === "compact" && this.#compaction?.state !== "running") this.#compact();
    // Read first, so that a state of `done` comes with sizes that were measured after it.
    const compaction = this.#compaction;
    let isPending = true;
    const respond = (): void => {
      if (!isPending || this.#stopped) return;
      isPending = false;
      cancel();
      const { garbageBytes } = this.#parts.engine.maintenance.reclamation();
      done({ usage: this.#usage, garbageBytes, ...(compaction === undefined ? {} : { compaction }) });
    };
    const cancel = this.#parts.clock.after(measureWaitMs, respond);
    this.#measure(respond);
  }

  /** `done` runs after a measurement that starts no earlier than this call. Concurrent calls share one. */
  #measure(done: () => void): void {
    this.#awaitingUsage.push(done);
    if (!this.#isMeasuring) this.#measureNow();
  }

  #measureNow(): void {
    const { measure = (found) => found(emptyDisk) } = this.#parts;
    const callers = this.#awaitingUsage.splice(0);
    this.#isMeasuring = true;
    measure((usage) => {
      this.#usage = usage;
      if (this.#stopped) return;
      for (const run of callers) run();
      this.#isMeasuring = false;
      if (this.#awaitingUsage.length > 0) this.#measureNow();
    });
  }

  #checkLater(): void {
    const { engine, host, clock } = this.#parts;
    const { intervalMs, writtenBytesMax, flushBytesMin, logBytesMin } = this.#limits;
    const writtenBefore = engine.writtenBytes;
    const compactLogs = host.prepareCompaction();
    const again = (): void => this.#checkLater();
    this.#cancel = clock.after(intervalMs, () =>
      this.#measure(() => {
        if (engine.writtenBytes - writtenBefore >= writtenBytesMax) return again();
        if (this.#usage.journal + this.#usage.wal >= flushBytesMin) return this.#shrink(compactLogs, again);
        if (host.logBytes < logBytesMin) return again();
        compactLogs(() => this.#stopped || again());
      }),
    );
  }

  /** Truncates the logs first, because a flush would copy their entries from the journal into the tables. */
  #shrink(compactLogs: (done: () => void) => void, done: () => void): void {
    const { engine, logger } = this.#parts;
    compactLogs(() => {
      if (this.#stopped) return;
      if (!this.#hasSpaceToFlush()) return done();
      engine.maintenance.flush((error) => {
        // The engine rejects the next write, which stops the node (R8).
        if (error !== undefined) logger.error({ error }, "the journal could not be flushed");
        if (!this.#stopped) this.#measure(done);
      });
    });
  }

  /** Log entries go to the WAL and a table. Most of the journal is deleted before RocksDB flushes. */
  #hasSpaceToFlush(): boolean {
    const { engine, host } = this.#parts;
    const { journal, wal } = this.#usage;
    const spareBytes = engine.diskSpace().freeBytes - 2 * Math.min(journal, host.logBytes);
    return spareBytes > 0 && spareBytes + journal / 2 >= Math.min(wal, liveBytes(engine));
  }

  #compact(): void {
    const { engine, host, clock, logger } = this.#parts;
    const totalBytes = liveBytes(engine);
    let compaction: Compaction = {
      state: "running",
      startedMicros: clock.wallMicros(),
      doneBytes: 0,
      totalBytes,
    };
    const update = (change: Partial<Compaction>): void => {
      compaction = { ...compaction, ...change };
      this.#compaction = compaction;
    };
    update({});
    logger.info({ totalBytes }, "compacting the store on request");
    this.#shrink(host.prepareCompaction(), () => {
      update({ totalBytes: liveBytes(engine) });
      compactAll(engine, {
        onSlice: (bytes) => {
          update({ doneBytes: Math.min(compaction.totalBytes, compaction.doneBytes + bytes) });
          return !this.#stopped;
        },
        done: (error) => {
          update(
            error === undefined
              ? { state: "done", doneBytes: compaction.totalBytes }
              : { state: "failed", error },
          );
          logger.info({ state: compaction.state, reason: error }, "the requested compaction has ended");
        },
      });
    });
  }
}
