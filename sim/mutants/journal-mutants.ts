import { metaTags } from "#proto";
import type { Batch, Engine, Family, PackedPage, Range, Rows, ScanOptions } from "#storage";
import { EngineWrapper } from "#storage";
import { noCalls } from "../plan.ts";
import { RecordedBatch } from "../probes/engine-probe.ts";
import {
  all,
  type Bias,
  using,
  withBusyPowerLosses,
  withFaults,
  withLargeValues,
  withLostDisk,
  withPowerLosses,
} from "./biased-plans.ts";
import { every } from "./calm-plan.ts";
import { acceptsOldRecords, truncatesAnywhere, withoutSyncs } from "./journal-files.ts";
import type { Mutant, MutantSite } from "./mutant.ts";

/** The base engine beneath each process's journal. */
const bases = new WeakMap<MutantSite, Engine>();

function noteBase(base: Engine, site: MutantSite): Engine {
  bases.set(site, base);
  return base;
}

/** Serves point reads from the base engine, and so misses rows that are still only in the journal. */
class GetsFromBase extends EngineWrapper {
  readonly #base: Engine;

  constructor(inner: Engine, base: Engine) {
    super(inner);
    this.#base = base;
  }

  override get(family: Family, key: Uint8Array): Uint8Array | undefined {
    return family === "data" ? this.#base.get(family, key) : super.get(family, key);
  }
}

/** Like `GetsFromBase`, for all scans but those of the Raft log and of placement's state. */
class ScansBase extends EngineWrapper {
  readonly #base: Engine;

  constructor(inner: Engine, base: Engine) {
    super(inner);
    this.#base = base;
  }

  override scan(range: Range, options: ScanOptions): Rows {
    const isPlacement = range.family === "meta" && range.start[0] === metaTags.placement;
    return range.family === "raft" || isPlacement
      ? super.scan(range, options)
      : this.#base.scan(range, options);
  }
}

/** Writes rows to the base engine immediately, instead of after the journal has synced them. */
class WritesAhead extends EngineWrapper {
  readonly #base: Engine;

  constructor(inner: Engine, base: Engine) {
    super(inner);
    this.#base = base;
  }

  override write(batch: Batch, options: { readonly sync: boolean }, done: (error?: Error) => void): void {
    if (batch instanceof RecordedBatch) {
      const rows = this.#base.batch();
      for (const [i, key] of batch.keys.entries()) {
        const family = batch.families[i] ?? "raft";
        const value = batch.values[i];
        // Log entries reach the base engine only when their journal file is recycled.
        if (family === "raft") continue;
        if (value === undefined) rows.delete(family, key);
        else rows.put(family, key, value);
      }
      this.#base.write(rows, { sync: true }, () => {});
    }
    super.write(batch, options, done);
  }
}

/** A base engine that reports writes as synced without syncing them. */
class NeverSyncs extends EngineWrapper {
  override write(batch: Batch, _options: { readonly sync: boolean }, done: (error?: Error) => void): void {
    super.write(batch, { sync: false }, done);
  }
}

/** The snapshot has many chunks, and all nodes lose power soon after it is installed. */
const withPowerLossAfterMove: Bias = all(
  using({ nodes: 4, keys: 200, valueBytesMax: 200, mix: { ...noCalls, put: 1 } }),
  (plan) => ({ ...plan, limits: { ...plan.limits, snapshotChunkBytes: 50 } }),
  withFaults(every(1, 900, 4, (to) => ({ kind: "move", forMs: 1, shard: 0, to }))),
  withFaults([{ kind: "powerLoss", atMs: 1150, forMs: 10, target: { node: 0 }, all: true, keep: "none" }]),
);

class SkipsIngestSync extends EngineWrapper {
  override ingest(page: PackedPage, _options: unknown, done: (error?: Error) => void): void {
    super.ingest(page, { sync: false }, done);
  }
}

export const journalMutants: readonly Mutant[] = [
  {
    name: "ingest-not-synced",
    about: "R4: the install marker is durable before the rows that were written in place",
    plan: withPowerLossAfterMove,
    engine: (engine) => new SkipsIngestSync(engine),
  },
  {
    name: "read-past-the-journal",
    about: "a read misses rows that are still only in the journal",
    engine: (engine, site) => new GetsFromBase(engine, bases.get(site) ?? engine),
    base: noteBase,
  },
  {
    name: "scan-past-the-journal",
    about: "a scan misses rows that are still only in the journal",
    plan: using({ mix: { ...noCalls, put: 1, scan: 1 } }),
    engine: (engine, site) => new ScansBase(engine, bases.get(site) ?? engine),
    base: noteBase,
  },
  {
    name: "journal-never-synced",
    about: "R2: journal records count as durable, and reach the database, without a sync",
    plan: withPowerLosses,
    journalFiles: withoutSyncs,
  },
  {
    name: "record-of-a-reused-file-accepted",
    about: "the checksum omits the file id, so recovery accepts old records in a reused file",
    plan: all(withPowerLosses, withLargeValues),
    journalFiles: acceptsOldRecords,
  },
  {
    name: "cut-behind-the-synced-offset",
    about: "R7: recovery drops damaged records although a later record shows that they were synced",
    plan: withLostDisk(true),
    journalFiles: truncatesAnywhere,
  },
  {
    name: "checkpoint-ahead-of-its-log",
    about: "rows reach the database before the journal sync, so a crash loses a batch but keeps its rows",
    plan: withBusyPowerLosses,
    engine: (engine, site) => new WritesAhead(engine, bases.get(site) ?? engine),
    base: noteBase,
  },
  {
    name: "file-given-up-before-its-rows-are-synced",
    about: "a journal file is reused before the database has synced its rows",
    plan: all(withPowerLosses, withLargeValues),
    base: (base) => new NeverSyncs(base),
  },
];
