/**
 * The segments of an archive form one log with consecutive numbers. Each has a header line, optionally the
 * index, and one line per transaction. Creating the next number is the archive's only commit step (R80).
 * @module
 */
import { asDocument, documentsOf } from "#proto/responses";
import type { Store } from "../base/store.ts";
import { InvalidRow, type JsonBytes, parseRow, type Row } from "../format/rows.ts";
import { type ArchiveIndex, isIndex, isListOf } from "./archive-index.ts";
import {
  asDamage,
  DamageError,
  documentOf,
  isCount,
  segmentName,
  segmentNumberOf,
  unseal,
} from "./objects.ts";

export interface SegmentHead {
  /** The id of the archive. */
  readonly archive: string;
  readonly segment: number;
  /** The checksum of the previous segment; empty in the first. */
  readonly previous: string;
  /** The segment has every transaction above `afterMicros`, up to and including `untilMicros`. */
  readonly afterMicros: number;
  readonly untilMicros: number;
  /** The number of the latest segment that has an index; possibly this one. */
  readonly index: number;
  /** The writer's random id, by which an archiver distinguishes its own segment from that of another. */
  readonly writer: string;
  /** The longest time for which the writer means to write no further segment; 0 if it has stopped. */
  readonly pauseMs: number;
  /** The reading of the archive's retention clock (R114). Earlier releases omit it. */
  readonly retentionMicros?: number | undefined;
  /** Present while a keyspace is behind the others. Earlier releases ignore it. */
  readonly backlogs?: readonly Backlog[] | undefined;
}

/** One keyspace's changes of a transaction. */
export interface TransactionPart {
  readonly timeMicros: number;
  readonly id: string;
  /** As `transactionLine` takes them. */
  readonly changes: string;
}

/**
 * The changes of one span beyond the end of the archive. They restore that keyspace alone, until later
 * segments repeat them among the transactions of all keyspaces.
 */
export interface Backlog {
  readonly span: number;
  /** No earlier segment has a part of the backlog. */
  readonly firstSegment: number;
  /** This segment has the span's transactions above `afterMicros`, up to and including `untilMicros`. */
  readonly afterMicros: number;
  readonly untilMicros: number;
  readonly transactions: readonly TransactionPart[];
}

export interface Segment {
  readonly head: SegmentHead;
  readonly sha256: string;
  readonly index: ArchiveIndex | undefined;
  /** The lines of the transactions. */
  readonly lines: readonly string[];
}

/** An expiry, and a put that attaches the key to a lease, are deletes. A renewed TTL is a put. */
export type ArchivedChange = { readonly span: number; readonly revision: number } & (
  | { readonly type: "put"; readonly row: Row }
  | { readonly type: "delete"; readonly key: JsonBytes }
);

/** A transaction with its changes in all archived keyspaces. Two changes of one key keep their order. */
export interface ArchivedTransaction {
  readonly timeMicros: number;
  readonly id: string;
  readonly changes: readonly ArchivedChange[];
}

/** @param changes - JSON objects with `span`, `type` and the fields of a backup's row, joined by commas */
export function transactionLine(timeMicros: number, id: string, changes: string): string {
  return `{"time":${timeMicros},"id":${JSON.stringify(id)},"changes":[${changes}]}`;
}

/**
 * @param bytes - undefined if the segment is missing
 * @throws DamageError
 */
export function decodeSegment(
  store: Store,
  archive: string,
  number: number,
  bytes: Uint8Array | undefined,
): Segment {
  const name = segmentName(number);
  const { lines, sha256 } = unseal(store, name, bytes);
  const head = documentOf(lines[0]);
  if (!isHead(head)) throw new DamageError(store, name, "has an invalid header");
  if (head.archive !== archive) throw new DamageError(store, name, "belongs to another archive");
  if (head.segment !== number) throw new DamageError(store, name, `holds segment ${head.segment}`);
  if (head.index !== number) return { head, sha256, index: undefined, lines: lines.slice(1) };
  const index = documentOf(lines[1]);
  if (!isIndex(index)) throw new DamageError(store, name, "has an invalid index");
  return { head, sha256, index, lines: lines.slice(2) };
}

/** @throws DamageError */
export async function readSegment(store: Store, archive: string, number: number): Promise<Segment> {
  return decodeSegment(store, archive, number, await store.read(segmentName(number)));
}

/** @throws DamageError unless `segment` continues `previous` */
export function checkChain(store: Store, previous: Omit<Segment, "lines">, { head }: Segment): void {
  if (head.previous !== previous.sha256 || head.afterMicros !== previous.head.untilMicros)
    throw new DamageError(store, segmentName(head.segment), "does not continue the previous segment");
}

/** @throws DamageError */
export function backlogOf(
  store: Store,
  { segment }: SegmentHead,
  backlog: Backlog,
): readonly ArchivedTransaction[] {
  const lines = backlog.transactions.map(({ timeMicros, id, changes }) =>
    transactionLine(timeMicros, id, changes),
  );
  return transactionsOf(store, { head: { ...backlog, segment }, lines });
}

interface Lines {
  readonly head: Pick<SegmentHead, "segment" | "afterMicros" | "untilMicros">;
  readonly lines: readonly string[];
}

/** @throws DamageError */
export function transactionsOf(store: Store, { head, lines }: Lines): readonly ArchivedTransaction[] {
  const invalid = (why: string): DamageError =>
    new DamageError(store, segmentName(head.segment), `has an invalid transaction: ${why}`);
  let lastMicros = head.afterMicros + 1;
  return lines.map((line) => {
    const { time, id, changes } = documentOf(line);
    if (!isCount(time) || typeof id !== "string" || !Array.isArray(changes))
      throw invalid("a field is missing");
    if (time < lastMicros || time > head.untilMicros) throw invalid("its time is out of order");
    lastMicros = time;
    const parsed = documentsOf(changes).map((fields): ArchivedChange => {
      const { span, type, revision } = fields;
      const row = parseRow(type === "put" ? fields : { key: fields["key"], value: "" });
      if (row instanceof InvalidRow) throw invalid(row.message);
      if (!isCount(span) || !isCount(revision)) throw invalid("a change lacks a field");
      if (type === "put") return { span, revision, type, row };
      if (type === "delete") return { span, revision, type, key: row.key };
      throw invalid("a change has an unknown type");
    });
    return { timeMicros: time, id, changes: parsed };
  });
}

function isHead(value: unknown): value is SegmentHead {
  const { archive, segment, previous, afterMicros, untilMicros, index, writer, pauseMs } = asDocument(value);
  const { retentionMicros = 0, backlogs = [] } = asDocument(value);
  return (
    [archive, previous, writer].every((text) => typeof text === "string") &&
    [segment, afterMicros, untilMicros, index, pauseMs, retentionMicros].every(isCount) &&
    Number(afterMicros) <= Number(untilMicros) &&
    isListOf(backlogs, isBacklog) &&
    Number(index) > 0 &&
    Number(index) <= Number(segment)
  );
}

function isBacklog(value: unknown): boolean {
  const isPart = (part: unknown): boolean => {
    const { timeMicros, id, changes } = asDocument(part);
    return isCount(timeMicros) && typeof id === "string" && typeof changes === "string";
  };
  const { span, firstSegment, afterMicros, untilMicros, transactions } = asDocument(value);
  return [span, firstSegment, afterMicros, untilMicros].every(isCount) && isListOf(transactions, isPart);
}

/** The time at which a segment ends; 0 if the segment is damaged. */
export async function segmentEnd(store: Store, archive: string, number: number): Promise<number> {
  const segment = await readSegment(store, archive, number).catch(asDamage);
  return segment instanceof DamageError ? 0 : segment.head.untilMicros;
}

/** The numbers of the stored segments. A folder is listed only when the consumer gets to it. */
export async function* segmentNumbers(
  store: Store,
  order: "ascending" | "descending",
  folder = "segments",
): AsyncIterable<number> {
  const names = await store.list(folder);
  for (const name of order === "ascending" ? names : names.toReversed()) {
    const path = `${folder}/${name}`;
    const number = segmentNumberOf(path);
    if (number !== undefined) yield number;
    else if (/^segments\/\d{6}(\/\d{3})?$/.test(path)) yield* segmentNumbers(store, order, path);
  }
}

/** The end of an archive's log. */
export interface Tail {
  readonly head: SegmentHead;
  readonly sha256: string;
  /** The current index. */
  readonly index: ArchiveIndex;
}

interface FoundTail {
  readonly tail: Tail | undefined;
  readonly damage: DamageError | undefined;
}

/**
 * Finds the last segment that is intact and has an intact index. An undamaged archive costs three lists and
 * two reads.
 * @returns no tail if there is no such segment; and the damage that hides the later segments, if any
 */
export async function findTail(store: Store, archive: string): Promise<FoundTail> {
  const found = await searchTail(store, archive);
  // An archiver may have gone on and pruned the listed segments before they were read.
  return found.damage === undefined ? found : searchTail(store, archive);
}

async function searchTail(store: Store, archive: string): Promise<FoundTail> {
  let damage: DamageError | undefined;
  let below = Number.POSITIVE_INFINITY;
  for await (const number of segmentNumbers(store, "descending")) {
    if (number >= below) continue;
    try {
      const { head, sha256, index: own } = await readSegment(store, archive, number);
      below = head.index;
      const index = own ?? (await readSegment(store, archive, head.index)).index;
      if (index === undefined) throw new DamageError(store, segmentName(head.index), "lacks its index");
      return { tail: { head, sha256, index }, damage };
    } catch (error) {
      if (!(error instanceof DamageError)) throw error;
      damage = error;
    }
  }
  return { tail: undefined, damage };
}
