/**
 * An external merge sort that keeps the latest row of each key, in memory that the input does not grow.
 * @module
 */

import { bytesOf } from "#proto/responses";
import { partitionPoint } from "#runtime";
import type { TextLine } from "#runtime/text";
import type { TemporaryFiles } from "../base/files.ts";
import { Spool } from "../base/spool.ts";
import { byteLength, type JsonBytes } from "../format/rows.ts";
import type { RowSummary } from "./saved-keyspace.ts";
import type { SavedRow, SavedRows } from "./section.ts";

export interface SortLimits {
  /** The characters that are sorted in memory, and then written as one run. */
  readonly runLength: number;
  /** This many runs of one level are merged into a run of the next. */
  readonly runsMax: number;
}

/** A run this small mostly dies in the young generation, where it costs the garbage collector little. */
const defaultLimits: SortLimits = { runLength: 2 ** 21, runsMax: 64 };
/** The approximate memory of an entry apart from its text. */
const entryLength = 128;
/** The characters of merged entries that are passed on together. */
const chunkLength = 2 ** 17;

/** A key's place in the order, and its row as the JSON of `Fields`, which is empty if the key is deleted. */
type Entry = readonly [place: string, json: string];
type Fields = readonly [
  valueBytes: number,
  key: JsonBytes,
  value: JsonBytes,
  revision: number,
  contentType: string | null,
  ttlMs: number | null,
  expiresMs: number | null,
];
/** Entries in order. Of those with one place, the latest is first. */
type Run = AsyncIterable<readonly Entry[]> | Iterable<readonly Entry[]>;

/**
 * A key as text without white space that sorts like its bytes. The bytes from `"` to `}` stand for
 * themselves; the others are escaped by the character below or above that range.
 */
export function orderOf(key: JsonBytes): string {
  if (typeof key === "string" && /^["-}]*$/.test(key)) return key;
  const bytes = bytesOf(key);
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
    .toString("latin1")
    .replace(/[^"-}]/g, (one) => (one < '"' ? "!" : "~") + one.charCodeAt(0).toString(16).padStart(2, "0"));
}

/**
 * Sorts rows through temporary files. The files are unlinked from the start, so none outlasts the process.
 */
export class SortedRows {
  readonly #files: TemporaryFiles;
  readonly #limits: SortLimits;
  #recent: Entry[] = [];
  #recentLength = 0;
  /** The stored runs, oldest first, so levels never rise along the list. */
  readonly #runs: { readonly level: number; readonly spool: Spool }[] = [];

  constructor(files: TemporaryFiles, limits: SortLimits = defaultLimits) {
    this.#files = files;
    this.#limits = limits;
  }

  /** Replaces the key's row, or deletes it. Call `spill` after every few rows. */
  set(keyspace: string, key: JsonBytes, row: SavedRow | undefined): void {
    // The separator sorts before every character of a name.
    const place = `${keyspace}!${orderOf(key)}`;
    const json = row === undefined ? "" : jsonOf(row);
    this.#recentLength += json.length + place.length + entryLength;
    this.#recent.push([place, json]);
  }

  /**
   * Writes a run if enough rows are in memory.
   * @throws BackupError if $TMPDIR has no space
   */
  async spill(): Promise<void> {
    const { runLength, runsMax } = this.#limits;
    if (this.#recentLength < runLength) return;
    await this.#write(0, merge([this.#recentRun()]));
    this.#recent = [];
    this.#recentLength = 0;
    for (let level = 0; this.#runs.at(-runsMax)?.level === level; level++) {
      await this.#write(level + 1, merge(this.#runs.slice(-runsMax).map(({ spool }) => entriesOf(spool))));
      for (const { spool } of this.#runs.splice(-runsMax - 1, runsMax)) await spool.clear();
    }
  }

  /** The rows in the order of keyspace names and keys. It can be called repeatedly, and writes no file. */
  async *rows(): AsyncIterable<SavedRows> {
    for await (const entries of this.#merged()) {
      const groups = new Map<string, SavedRow[]>();
      for (const [place, json] of entries) {
        if (json === "") continue;
        const keyspace = keyspaceOf(place);
        const rows = groups.getOrInsertComputed(keyspace, () => []);
        rows.push(rowOf(json));
      }
      for (const [keyspace, rows] of groups) yield { keyspace, rows };
    }
  }

  /** Adds every row to the summary of its keyspace, and parses only those that may be the largest. */
  async summarize(summaryOf: (keyspace: string) => RowSummary | undefined): Promise<void> {
    for await (const entries of this.#merged()) {
      for (const [place, json] of entries) {
        const summary = json === "" ? undefined : summaryOf(keyspaceOf(place));
        if (summary === undefined) continue;
        if (Number(json.slice(1, json.indexOf(","))) > summary.largest.bytes) summary.add(rowOf(json));
        else summary.keys += 1;
      }
    }
  }

  /** Frees the files. */
  async close(): Promise<void> {
    for (const { spool } of this.#runs.splice(0)) await spool.clear();
  }

  #merged(): AsyncIterable<readonly Entry[]> {
    return merge([...this.#runs.map(({ spool }) => entriesOf(spool)), this.#recentRun()]);
  }

  #recentRun(): Run {
    return [this.#recent.toReversed().sort((a, b) => (a[0] < b[0] ? -1 : Number(a[0] > b[0])))];
  }

  async #write(level: number, run: Run): Promise<void> {
    const spool = new Spool(this.#files, "");
    this.#runs.push({ level, spool });
    for await (const entries of run) {
      await spool.add(entries.map(([place, json]) => ({ number: 0, text: `${place} ${json}` })));
      await spool.flush();
    }
  }
}

function jsonOf({ key, value, revision, contentType, ttlMs, expiresMs }: SavedRow): string {
  const fields: Fields = [
    byteLength(value),
    key,
    value,
    revision,
    contentType ?? null,
    ttlMs ?? null,
    expiresMs ?? null,
  ];
  return JSON.stringify(fields);
}

function rowOf(json: string): SavedRow {
  const [, key, value, revision, contentType, ttlMs, expiresMs]: Fields = JSON.parse(json);
  return {
    key,
    value,
    contentType: contentType ?? undefined,
    ttlMs: ttlMs ?? undefined,
    expiresMs: expiresMs ?? undefined,
    revision,
  };
}

function keyspaceOf(place: string): string {
  return place.slice(0, place.indexOf("!"));
}

async function* entriesOf(spool: Spool): AsyncIterable<readonly Entry[]> {
  for await (const lines of spool.lines()) yield lines.map(entryOf);
}

function entryOf({ text }: TextLine): Entry {
  const end = text.indexOf(" ");
  return [text.slice(0, end), text.slice(end + 1)];
}

/** A position in a run. */
class Cursor {
  entry: Entry = ["", ""];
  readonly age: number;
  readonly #chunks: AsyncIterator<readonly Entry[]> | Iterator<readonly Entry[]>;
  #chunk: readonly Entry[] = [];
  #next = 0;

  constructor(run: Run, age: number) {
    this.#chunks = Symbol.asyncIterator in run ? run[Symbol.asyncIterator]() : run[Symbol.iterator]();
    this.age = age;
  }

  /**
   * Moves to the next entry.
   * @returns false if that needs `read`
   */
  step(): boolean {
    const entry = this.#chunk[this.#next++];
    this.entry = entry ?? this.entry;
    return entry !== undefined;
  }

  /**
   * Moves to the first entry of the next chunk.
   * @returns false at the end of the run
   */
  async read(): Promise<boolean> {
    do {
      const next = await this.#chunks.next();
      if (next.done === true) return false;
      this.#chunk = next.value;
      this.#next = 0;
    } while (!this.step());
    return true;
  }

  /** Of two entries for one key, that of the younger run comes first. */
  precedes({ entry: [place], age }: Cursor): boolean {
    return this.entry[0] === place ? this.age < age : this.entry[0] < place;
  }
}

/** @param runs - the oldest first; a later run's entry replaces an earlier one's */
async function* merge(runs: readonly Run[]): AsyncIterable<readonly Entry[]> {
  /** The cursor with the next entry is last. */
  const cursors: Cursor[] = [];
  const insert = (cursor: Cursor): void => {
    const at = partitionPoint(cursors, (other) => !other.precedes(cursor));
    cursors.splice(at, 0, cursor);
  };
  for (const [i, run] of runs.entries()) {
    const cursor = new Cursor(run, runs.length - i);
    if (await cursor.read()) insert(cursor);
  }
  let chunk: Entry[] = [];
  let length = 0;
  let lastPlace = "";
  for (let cursor = cursors.pop(); cursor !== undefined; cursor = cursors.pop()) {
    const [place, json] = cursor.entry;
    if (place !== lastPlace) {
      chunk.push(cursor.entry);
      length += place.length + json.length;
    }
    lastPlace = place;
    if (cursor.step() || (await cursor.read())) insert(cursor);
    if (length < chunkLength) continue;
    yield chunk;
    chunk = [];
    length = 0;
  }
  yield chunk;
}
