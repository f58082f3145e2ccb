/**
 * Reads one slice of a listing of versions. A slice is read without yielding, and its limits keep that to a
 * few milliseconds (R13).
 * @module
 */
import {
  compareBytes,
  compareNewestFirst,
  isBefore,
  keyAfter,
  type ListedVersion,
  type ShardDescriptor,
  type SliceStart,
  slotAt,
  slotBoundary,
  slotBytes,
  type VersionsRequest,
  type VersionsSlice,
} from "#proto";
import { type Family, type Range, type Rows, readEach, type ScanOptions, withReadAhead } from "#storage";
import { Budget } from "../store/budget.ts";
import { itemsAhead, metered, type RowSource } from "../store/ranges.ts";
import { ReplacedRows } from "../store/renewals.ts";
import type { SavedVersion } from "../store/saved-version.ts";
import { nextSlotStart, readSlotsAhead, spanInSlot } from "../store/slot-spans.ts";
import { readKey } from "../store/user-rows.ts";
import { VersionReader, type VersionSource } from "../store/version-reader.ts";
import type { Version } from "../store/versions.ts";

const chunk = { rows: 128, bytes: 256 * 1024 };
/** The work of a slice, in bytes read. A row and a seek each count as a fixed number of bytes more. */
const cost = { max: 2 * 1024 * 1024, row: 384, seek: 4 * 1024 };
/** A slice ends once it has selected more versions, because each may cost a read of its row. */
const selectedMax = 512;
/** The size of a response. The first version always fits. */
const responseBytesMax = 1024 * 1024;

/** The commit times of a shard's versions: after the start of its window, and up to its clock. */
export interface Window {
  readonly earliestMicros: number;
  readonly clockMicros: number;
  readonly isNearLimit: boolean;
}

interface Selected {
  /** The user key. */
  readonly key: Uint8Array;
  readonly encoded: Uint8Array;
  readonly micros: number;
  readonly version: Version;
  /** The key's next version, as far as the chunk shows it; undefined if it has none. */
  readonly next: SavedVersion | undefined | "unknown";
}

/** Walks the keys in order. It passes keys with few versions in chunks, and seeks within longer chains. */
export class VersionListing {
  /** The work so far, in bytes read. */
  work = 0;
  #scannedRows = 0;
  readonly #source: VersionSource;
  readonly #reader: VersionReader;
  readonly #replaced: ReplacedRows;
  /** The work of finding the bodies of renewals. */
  #searchBytes = 0;
  readonly #request: VersionsRequest;
  readonly #window: Window;
  readonly #isNewestFirst: boolean;
  /** Set if the shard ends before the request does. */
  readonly #nextShard: SliceStart | undefined;
  readonly #end: Uint8Array;
  readonly #untilMicros: number;
  /** In the order `time`, it rises to the oldest version that can still be in the response. */
  #sinceMicros: number;
  readonly #selected: Selected[] = [];

  /** @param shard - holds the request's first key */
  constructor(source: VersionSource, request: VersionsRequest, shard: ShardDescriptor, window: Window) {
    this.#source = source;
    const charged: RowSource = {
      get: (family, row) => this.#get(family, row),
      scan: (range, options) => this.#scan(range, options),
    };
    this.#reader = new VersionReader({ ...source, rows: charged });
    const searched = metered(source.rows, cost.seek, (bytes) => {
      this.#searchBytes += bytes;
    });
    this.#replaced = new ReplacedRows({ ...source, rows: searched });
    this.#request = request;
    this.#window = window;
    this.#isNewestFirst = request.order === "time";
    const isCut = shard.end.length > 0 && isBefore(shard.end, request.end);
    this.#nextShard = isCut ? { key: shard.end } : undefined;
    this.#end = isCut ? shard.end : request.end;
    this.#untilMicros = request.past?.micros ?? window.clockMicros;
    this.#sinceMicros = Math.max(request.sinceMicros ?? 0, window.earliestMicros + 1);
  }

  /** @throws ProtocolError */
  read(): VersionsSlice<Uint8Array> {
    const rest = this.#walk() ?? this.#nextShard;
    const versions: ListedVersion<Uint8Array>[] = [];
    let bytes = 0;
    const listed = this.#selected.slice(0, this.#request.limit);
    const readAhead = (): void =>
      readEach(itemsAhead(listed, versions.length, bytes, responseBytesMax), (next) => this.#withRows(next));
    for (const selected of listed) {
      const version = withReadAhead(() => this.#withRows(selected), readAhead);
      bytes += version.key.length + (version.previous?.length ?? 0) + (version.after?.length ?? 0);
      if (bytes > responseBytesMax && versions.length > 0) break;
      versions.push(version);
      if (this.#searchBytes >= cost.max) break;
    }
    this.work += bytes + this.#searchBytes;
    const { earliestMicros, isNearLimit } = this.#window;
    const slice = { kind: "versions", versions, earliestMicros, isNearLimit } as const;
    const next = this.#selected[versions.length];
    if (next === undefined || this.#isNewestFirst) return { ...slice, rest, isTruncated: next !== undefined };
    return { ...slice, rest: { key: next.encoded, micros: next.micros }, isTruncated: false };
  }

  /** @returns where the next slice starts; undefined at the end of the request or of the shard */
  #walk(): SliceStart | undefined {
    if (this.#sinceMicros > this.#untilMicros) return undefined;
    const enough = this.#isNewestFirst ? selectedMax + 1 : Math.min(this.#request.limit, selectedMax);
    let at: SliceStart | undefined = this.#request.from;
    while (at !== undefined && isBefore(at.key, this.#end)) {
      if (this.work >= cost.max || this.#selected.length > enough) return at;
      const { key, micros }: SliceStart = at;
      at = withReadAhead(
        () => (micros === undefined ? this.#passKeys(key) : this.#passChain(key, micros)),
        () => this.#readSlotsAhead(key),
      );
      if (this.#isNewestFirst) this.#keepNewest();
    }
    return undefined;
  }

  #readSlotsAhead(start: Uint8Array): void {
    const { keyspace, keys, from } = this.#request;
    if (keys === undefined) return;
    const passed = { slots: slotAt(start) - slotAt(from.key), rows: this.#scannedRows };
    const { scan } = new VersionReader(this.#source).probe(this.#sinceMicros);
    readSlotsAhead(scan, { keyspace, start, end: this.#end }, keys.start, passed);
  }

  /** Passes one chunk of versions, except those of its last key if it may have more. */
  #passKeys(from: Uint8Array): SliceStart | undefined {
    const { keys } = this.#request;
    const inSlot = keys && spanInSlot(from, keys);
    // A part of a listing can end within a slot.
    const end =
      inSlot !== undefined && inSlot.end.length > 0 && isBefore(inSlot.end, this.#end)
        ? inSlot.end
        : this.#end;
    const span = { start: inSlot?.start ?? from, end };
    const chains: SavedVersion[][] = [];
    const times = { oldestMicros: this.#sinceMicros, newestMicros: this.#untilMicros };
    const rest = isBefore(span.start, span.end)
      ? this.#reader.walkKeys(span, chunkBudget(), (_, versions) => chains.push(versions), times)
      : undefined;
    for (const versions of chains) this.#select(versions, "whole");
    if (rest !== undefined)
      return { key: rest, micros: this.#isNewestFirst ? this.#untilMicros : this.#sinceMicros };
    return keys === undefined ? undefined : this.#nextSlot(slotAt(from));
  }

  /** Skips the slots without versions, because there may be far more slots than keys. */
  #nextSlot(slot: number): SliceStart | undefined {
    const start = nextSlotStart(slot);
    if (start === undefined || !isBefore(start, this.#end)) return undefined;
    const { scan, keyOf } = this.#reader.probe(this.#sinceMicros);
    const [row] = scan({ start, end: this.#end }, { limit: 1 }).rows;
    return row && { key: slotBoundary(slotAt(keyOf(row))) };
  }

  /** Passes one chunk of a key's versions, from a time in the direction of the order. */
  #passChain(key: Uint8Array, fromMicros: number): SliceStart {
    const reverse = this.#isNewestFirst;
    const oldest = Math.max(this.#sinceMicros, reverse ? 0 : fromMicros);
    const newest = Math.min(this.#untilMicros, reverse ? fromMicros : Number.POSITIVE_INFINITY);
    if (oldest > newest || !this.#isInBounds(key)) return { key: keyAfter(key) };
    const chain = { key, oldestMicros: oldest, newestMicros: newest, isNewestFirst: reverse };
    const { versions, isCut } = this.#reader.ofChain(chain, chunkBudget());
    this.#select(versions, reverse ? "newest first" : "oldest first");
    const last = isCut ? versions.at(-1) : undefined;
    return last === undefined ? { key: keyAfter(key) } : { key, micros: last.micros + (reverse ? -1 : 1) };
  }

  /** The start of a slice can come from a client's cursor, which must not reach other keys. */
  #isInBounds(encoded: Uint8Array): boolean {
    const { keys } = this.#request;
    const key = encoded.subarray(slotBytes);
    return keys === undefined || (compareBytes(key, keys.start) >= 0 && isBefore(key, keys.end));
  }

  /** @param versions - of one key */
  #select(versions: readonly SavedVersion[], shape: ChunkShape): void {
    const { by, action, kinds, keys, afterKey } = this.#request;
    for (let i = 0; i < versions.length; i++) {
      const saved = versions[i] as SavedVersion;
      const { micros } = saved;
      if (micros < this.#sinceMicros || micros > this.#untilMicros) continue;
      const version = saved.decode();
      if (version.by !== (by ?? version.by) || version.action !== (action ?? version.action)) continue;
      if (kinds?.includes(version.kind) === false) continue;
      const encoded = saved.key;
      const key = keys === undefined ? encoded : encoded.subarray(slotBytes);
      if (micros === this.#untilMicros && afterKey !== undefined && compareBytes(key, afterKey) <= 0)
        continue;
      this.#selected.push({ key, encoded, micros, version, next: nextIn(versions, i, shape) });
    }
  }

  /** One version beyond the limit shows that the response is truncated. */
  #keepNewest(): void {
    const { limit } = this.#request;
    const beyond = this.#selected.sort(compareNewestFirst)[limit];
    if (beyond === undefined) return;
    this.#selected.length = limit + 1;
    this.#sinceMicros = beyond.micros;
  }

  #withRows(selected: Selected): ListedVersion<Uint8Array> {
    const { rows } = this.#request;
    const { encoded: key, micros } = selected;
    const { kind, revision, by, action, extent } = selected.version;
    const previous = rows === "both" ? this.#replaced.of(key, micros, selected.version) : undefined;
    const hasAfter = rows !== "none" && (kind === "put" || kind === "touch");
    const after = hasAfter ? this.#rowAfter(selected) : undefined;
    return { key, micros, kind, revision, by, action, extent, previous, after };
  }

  /** The row after a change is the one that the key's next change replaced, or else its live row. */
  #rowAfter({ encoded: key, micros, next: known }: Selected): Uint8Array | undefined {
    const next = known === "unknown" ? this.#reader.next(key, micros) : known;
    if (next !== undefined) return this.#replaced.of(key, micros, next.decode());
    return readKey(this.#source.rows, this.#request.keyspace, key, 0).row;
  }

  #get(family: Family, row: Uint8Array): Uint8Array | undefined {
    const value = this.#source.rows.get(family, row);
    this.work += cost.row + (value?.length ?? 0);
    return value;
  }

  #scan(range: Range, options: ScanOptions): Rows {
    const found = this.#source.rows.scan(range, options);
    this.#scannedRows += found.rows.length / 2;
    this.work += cost.seek + (cost.row * found.rows.length) / 2;
    for (const { length } of found.rows) this.work += length;
    return found;
  }
}

function chunkBudget(): Budget {
  return new Budget(chunk.rows, chunk.bytes, { endsWithPage: true });
}

/** `whole`: a key's versions up to its last, oldest first. The others are a part of them. */
type ChunkShape = "whole" | "oldest first" | "newest first";

function nextIn(versions: readonly SavedVersion[], at: number, shape: ChunkShape): Selected["next"] {
  return versions[shape === "newest first" ? at - 1 : at + 1] ?? (shape === "whole" ? undefined : "unknown");
}
