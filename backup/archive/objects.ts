/**
 * The names of an archive's objects, their envelope, and the marker.
 * @module
 */
import { createHash } from "node:crypto";
import { gunzipSync } from "node:zlib";
import { isName } from "#proto";
import { asDocument, type Document } from "#proto/responses";
import { TextError } from "#runtime";
import { decodeText } from "#runtime/text";
import { BackupError } from "../base/errors.ts";
import type { Store } from "../base/store.ts";
import { type Compress, gzipNow } from "./gzip.ts";

export const markerName = "archive.json";
export const formatVersion = 1;
/** Limit of an object after decompression. A transaction is never divided, so this is far above the usual. */
const objectBytesMax = 2 ** 30;
const lineFeed = 10;

/** The content of `archive.json`, which never changes. */
export interface Marker {
  readonly archive: typeof formatVersion;
  /** The archive's random id, which every segment repeats. */
  readonly id: string;
  /** Set if the archive holds only this keyspace. */
  readonly keyspace?: string | undefined;
}

/** An object is missing, or is not what the archive wrote. */
export class DamageError extends BackupError {
  readonly object: string;
  readonly why: string;

  /** @param advice - appended to the message */
  constructor(store: Store, object: string, why: string, advice = "") {
    super("failed", `the archive ${store.location} is damaged: ${object} ${why}${advice}`);
    this.object = object;
    this.why = why;
  }
}

/**
 * Turns damage into a value.
 * @throws any other error
 */
export function asDamage(error: unknown): DamageError {
  if (error instanceof DamageError) return error;
  throw error;
}

export function encodeMarker({ archive, id, keyspace }: Marker): Uint8Array {
  return Buffer.from(`${JSON.stringify({ archive, id, keyspace })}\n`);
}

/**
 * @returns undefined if the store holds no archive
 * @throws BackupError
 */
export async function readMarker(store: Store): Promise<Marker | undefined> {
  const bytes = await store.read(markerName);
  if (bytes === undefined) return undefined;
  const { archive, id, keyspace } = documentOf(textOf(bytes));
  if (isCount(archive) && archive > formatVersion) {
    const what = `has format ${archive}, but this build reads only ${formatVersion}: upgrade kvorum`;
    throw new BackupError("failed", `the archive ${store.location} ${what}`);
  }
  const isKeyspace = keyspace === undefined || (typeof keyspace === "string" && isName(keyspace));
  if (archive === formatVersion && typeof id === "string" && /^[\da-f]{32}$/.test(id) && isKeyspace)
    return { archive, id, keyspace };
  throw new DamageError(store, markerName, "is invalid");
}

/**
 * The text of a plain object, which an editor can open and save.
 * @returns nothing if it is not text
 */
export function textOf(bytes: Uint8Array): string {
  try {
    return decodeText(markerName, bytes);
  } catch (error) {
    if (error instanceof TextError) return "";
    throw error;
  }
}

/** Names sort by number, and no folder has more than 1,000 entries. */
export function segmentName(number: number): string {
  const digits = padded(number);
  return `segments/${digits.slice(0, 6)}/${digits.slice(6, 9)}/${digits}.ndjson.gz`;
}

/**
 * The name that gunzip leaves counts too. It proves that the segment existed, so that a restore reports it as
 * missing, instead of taking an earlier time for the latest (R81).
 * @returns the number of the segment that a name of an object has, or undefined for a foreign name
 */
export function segmentNumberOf(name: string): number | undefined {
  const number = Number(/(\d{12})\.ndjson(?:\.gz)?$/.exec(name)?.[1]);
  return number > 0 && [name, `${name}.gz`].includes(segmentName(number)) ? number : undefined;
}

/** A base is named after the first segment that it needs, which tells a finished one from a later one. */
export function baseName(segment: number, nonce: string): string {
  return `${padded(segment)}-${nonce}`;
}

/** @returns undefined for a foreign name */
export function segmentOfBase(name: string): number | undefined {
  return /^\d{12}-[\da-f]{16}$/.test(name) ? Number(name.slice(0, 12)) : undefined;
}

function padded(number: number): string {
  return String(number).padStart(12, "0");
}

export interface Sealed {
  readonly bytes: Uint8Array;
  readonly sha256: string;
}

/** The envelope of every object but the marker: gzip of the lines and of a last line with their SHA-256. */
export function seal(lines: readonly string[]): Sealed {
  const { bytes, sha256 } = withChecksum([Buffer.from(`${lines.join("\n")}\n`)]);
  return { bytes: gzipNow(bytes), sha256 };
}

/** Like `seal`, for pieces of whole lines. */
export async function sealPieces(
  pieces: readonly Uint8Array[],
  compress: Compress = gzipNow,
): Promise<Sealed> {
  const { bytes, sha256 } = withChecksum(pieces);
  return { bytes: await compress(bytes), sha256 };
}

function withChecksum(pieces: readonly Uint8Array[]): Sealed {
  const hash = createHash("sha256");
  for (const piece of pieces) hash.update(piece);
  const sha256 = hash.digest("hex");
  return { bytes: Buffer.concat([...pieces, Buffer.from(`${JSON.stringify({ sha256 })}\n`)]), sha256 };
}

/** What a store returns in place of a plain object that an encrypted archive cannot have (R96). */
export const notEncrypted: Uint8Array = new Uint8Array(0);

/**
 * @param bytes - undefined if the object is missing
 * @throws DamageError
 */
export function unseal(
  store: Store,
  name: string,
  bytes: Uint8Array | undefined,
): { readonly lines: readonly string[]; readonly sha256: string } {
  if (bytes === undefined) throw new DamageError(store, name, "is missing");
  if (bytes === notEncrypted) throw new DamageError(store, name, "is not encrypted, but the archive is");
  let all: Buffer;
  try {
    all = gunzipSync(bytes, { maxOutputLength: objectBytesMax });
  } catch {
    throw new DamageError(store, name, "is cut short or altered");
  }
  const end = all.lastIndexOf(lineFeed, -2) + 1;
  const sha256 = sha256Of(all.subarray(0, end));
  if (documentOf(all.toString("utf8", end, end + 100))["sha256"] !== sha256)
    throw new DamageError(store, name, "does not match its checksum");
  const lines: string[] = [];
  for (let start = 0; start < end;) {
    const next = all.indexOf(lineFeed, start);
    lines.push(all.toString("utf8", start, next));
    start = next + 1;
  }
  return { lines, sha256 };
}

function sha256Of(bytes: Uint8Array): string {
  return createHash("sha256").update(bytes).digest("hex");
}

/** @returns no fields if the line is not a JSON object */
export function documentOf(line = ""): Document {
  try {
    return asDocument(JSON.parse(line));
  } catch {
    return {};
  }
}

export function isCount(value: unknown): value is number {
  return typeof value === "number" && Number.isSafeInteger(value) && value >= 0;
}

/** Reads objects in order, with up to `depth` requests in flight. A missing object yields no bytes. */
export async function* readAhead(
  store: Store,
  names: Iterable<string>,
  depth: number,
): AsyncIterable<{ readonly name: string; readonly bytes: Uint8Array | undefined }> {
  const queue: Promise<{ name: string; bytes: Uint8Array | undefined }>[] = [];
  for (const name of names) {
    const reading = store.read(name).then((bytes) => ({ name, bytes }));
    // The consumer may stop before it gets to this object.
    reading.catch(() => {});
    queue.push(reading);
    const first = queue.length >= depth ? queue.shift() : undefined;
    if (first !== undefined) yield await first;
  }
  yield* queue;
}
