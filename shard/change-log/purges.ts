/**
 * The purges that a change log has seen. The log's chunks are not rewritten, because one entry would have to
 * search them all (R13). A reader hides the purged values instead (R120).
 * @module
 */
import {
  type Change,
  encode,
  FieldReader,
  type GroupId,
  type KeyRange,
  latin1Of,
  noBytes,
  type Purge,
  purgeFields,
  purgeSelects,
  rangesOverlap,
  readPurge,
  slotBytes,
} from "#proto";
import { invariant, partitionPoint } from "#runtime";
import type { Engine, OverlayBatch } from "#storage";
import { changesOfChunk, noteAt, purgeRows } from "../store/change-log.ts";
import { Chunks } from "./chunks.ts";

/** Limits what one response reads (R13). That is about 15,000 purges of short keys. */
const keepBytes = 2 ** 20;

/** One slice of a purge. */
export interface Purged extends Purge {
  /** Only values with a lower revision are purged. The others were written after their key's delete. */
  readonly beforeRevision: number;
}

/** The recent purges of one change log, in the order of their revisions. */
export class PurgeLog {
  readonly chunks: Chunks;

  constructor(group: GroupId, engine: Engine) {
    this.chunks = new Chunks(purgeRows(group), engine);
  }

  /** @param since - the start of the change log */
  add(purged: Purged, revision: number, since: number, tx: OverlayBatch): void {
    invariant(purged.beforeRevision <= revision, "a purge hides no value that is written after it (R120)");
    const description = encode([purged.beforeRevision, ...purgeFields(purged)]);
    this.chunks.add([noteAt(revision, description)], since, tx);
  }

  trim(oldest: number, tx: OverlayBatch): void {
    this.chunks.trim(oldest, keepBytes, tx);
  }

  /**
   * @returns the purges after a revision; undefined if some of them are trimmed
   * @throws ProtocolError
   */
  after(revision: number): PurgeSet | undefined {
    const purges: Purged[] = [];
    let completeUpTo = revision;
    for (const { from, chunk } of this.chunks.after(revision)) {
      if (from > completeUpTo) return undefined;
      for (const entry of changesOfChunk(chunk)) {
        if (entry.revision <= revision) continue;
        const f = FieldReader.of(entry.value ?? noBytes, "logged purge");
        purges.push({ beforeRevision: f.integer(), ...readPurge(f) });
        completeUpTo = entry.revision;
      }
    }
    return purges.length === 0 ? noPurges : new PurgeSet(purges);
  }
}

/** A purge under the range that selects its keys. The bounds are Latin-1, which sorts like the bytes. */
interface Indexed {
  readonly purged: Purged;
  readonly start: string;
  /** The highest end of this range and of all before it. */
  readonly reach: string;
}

/** Sorts after every key. */
const unbounded = "\u0100";

function indexOf(purges: readonly Purged[]): Indexed[] {
  const ranges = purges.map((purged) => {
    const { start, end } = purged.inSlots ?? purged.span;
    return { purged, start: latin1Of(start), end: latin1Of(end) || unbounded };
  });
  ranges.sort((a, b) => Number(a.start > b.start) - Number(a.start < b.start));
  let reach = "";
  return ranges.map(({ purged, start, end }) => {
    if (end > reach) reach = end;
    return { purged, start, reach };
  });
}

/** Whether `test` accepts one of the purges whose range may hold `key`. */
function someAt(index: readonly Indexed[], key: string, test: (purged: Purged) => boolean): boolean {
  const started = partitionPoint(index, ({ start }) => start <= key);
  for (let at = started - 1; at >= 0 && (index[at] as Indexed).reach > key; at--)
    if (test((index[at] as Indexed).purged)) return true;
  return false;
}

export class PurgeSet {
  readonly #purges: readonly Purged[];
  readonly #byEncodedKey: readonly Indexed[];
  /** The ranges of a hash keyspace, whose spans all cover many slots. */
  readonly #byUserKey: readonly Indexed[];

  constructor(purges: readonly Purged[]) {
    this.#purges = purges;
    this.#byEncodedKey = indexOf(purges.filter(({ inSlots }) => inSlots === undefined));
    this.#byUserKey = indexOf(purges.filter(({ inSlots }) => inSlots !== undefined));
  }

  /** Whether a purge may have selected one of these encoded keys. */
  overlaps({ start, end }: KeyRange): boolean {
    return this.#purges.some(({ span }) => rangesOverlap(span.start, span.end, start, end));
  }

  /** Whether the value of a put or a touch is purged. */
  hides({ key, revision, keptRevision = revision }: Change): boolean {
    if (this.#purges.length === 0) return false;
    const userKey = key.subarray(slotBytes);
    const selects = (purged: Purged): boolean =>
      keptRevision < purged.beforeRevision && purgeSelects(purged, key);
    return (
      someAt(this.#byEncodedKey, latin1Of(key), selects) ||
      someAt(this.#byUserKey, latin1Of(userKey), selects)
    );
  }
}

const noPurges = new PurgeSet([]);
