/**
 * A base is the parts of an ordinary backup of one keyspace, cut into chunks of whole lines, and a manifest
 * that is written last and has one line per part.
 * @module
 */
import { createHash } from "node:crypto";
import { BackupError } from "../base/errors.ts";
import type { Store } from "../base/store.ts";
import type { CommitPart } from "../format/part-copy.ts";
import { type PartHead, type PartLine, PartOrder, PartReader } from "../format/parts.ts";
import type { Base } from "./archive-index.ts";
import type { Compress } from "./gzip.ts";
import { DamageError, documentOf, isCount, readAhead, seal, sealPieces, unseal } from "./objects.ts";

/** A chunk ends with the lines that take it above this many bytes. */
const chunkSize = 2 * 2 ** 20;
/** Parts are written concurrently, so each attempt at one has its own range of this many chunk numbers. */
const partChunksMax = 1_000_000;
const chunksAhead = 4;

export interface StoredPart {
  readonly head: PartHead;
  /** The part is in `chunks` objects with consecutive numbers, the first of which is `chunk`. */
  readonly chunk: number;
  readonly chunks: number;
  /** The digest of the checksums of this part's chunks. */
  readonly sha256: string;
}

/** Creates an object that no other writer names. */
export type Put = (name: string, bytes: Uint8Array) => Promise<void>;

function chunkName(base: string, number: number): string {
  return `bases/${base}/${String(number).padStart(6, "0")}.ndjson.gz`;
}

export function manifestName(base: string): string {
  return `bases/${base}/manifest.ndjson.gz`;
}

/** The objects of a base, apart from its manifest. */
export function chunkNames(base: Base, parts: readonly StoredPart[]): readonly string[] {
  return parts.flatMap(({ chunk, chunks }) =>
    Array.from({ length: chunks }, (_, i) => chunkName(base.name, chunk + i)),
  );
}

/** Stores the parts of one base, with one chunk of each unfinished part in memory. */
export class BaseWriter {
  readonly #start: Pick<Base, "name" | "segment" | "afterMicros">;
  readonly #put: Put;
  readonly #parts: StoredPart[] = [];
  readonly #order = new PartOrder();
  readonly #compress: Compress | undefined;
  #attempts = 0;
  /** The names of the chunks of each part that is not committed. */
  readonly #uncommitted = new Set<readonly string[]>();
  #keys = 0;
  #bytes = 0;

  /** @param start - every shard must be resolved up to `afterMicros` before its part is read */
  constructor(start: Pick<Base, "name" | "segment" | "afterMicros">, put: Put, compress?: Compress) {
    this.#compress = compress;
    this.#start = start;
    this.#put = put;
  }

  /** The start of the next part, in hex; undefined after the last. */
  get nextPart(): string | undefined {
    const end = this.#parts.at(-1)?.head.end;
    return end === "" ? undefined : (end ?? "");
  }

  /** Writes the chunks of a part, for `copyParts`. */
  async storePart(pieces: AsyncIterable<Uint8Array>): Promise<CommitPart> {
    const hash = createHash("sha256");
    const chunk = this.#attempts++ * partChunksMax + 1;
    const names: string[] = [];
    this.#uncommitted.add(names);
    let bytes = 0;
    for await (const content of chunksOf(pieces)) {
      if (names.length === partChunksMax)
        throw new BackupError("failed", `a shard needs more than ${partChunksMax} objects: split it`);
      const sealed = await sealPieces(content, this.#compress);
      hash.update(sealed.sha256);
      bytes += sealed.bytes.length;
      const name = chunkName(this.#start.name, chunk + names.length);
      names.push(name);
      await this.#put(name, sealed.bytes);
    }
    return ({ head, keys }) => {
      if (!isCount(head.revision))
        throw new BackupError("failed", "the cluster's response is not a part of a backup");
      this.#order.add(head);
      this.#uncommitted.delete(names);
      this.#parts.push({ head, chunk, chunks: names.length, sha256: hash.digest("hex") });
      this.#keys += keys;
      this.#bytes += bytes;
    };
  }

  /** The names of the objects that failed parts have left since the last call. No part may be in flight. */
  takeAbandoned(): readonly string[] {
    const names = [...this.#uncommitted].flat();
    this.#uncommitted.clear();
    return names;
  }

  /** Writes the manifest. No change in a part has a commit time above the part's revision (R75). */
  async finish(): Promise<Base> {
    this.#order.end(this.#parts.length);
    const { bytes, sha256 } = seal(this.#parts.map((part) => JSON.stringify(part)));
    await this.#put(manifestName(this.#start.name), bytes);
    const { afterMicros } = this.#start;
    const timeMicros = this.#parts.reduce((micros, { head }) => Math.max(micros, head.revision), afterMicros);
    return { ...this.#start, timeMicros, keys: this.#keys, bytes: this.#bytes + bytes.length, sha256 };
  }
}

async function* chunksOf(pieces: AsyncIterable<Uint8Array>): AsyncIterable<readonly Uint8Array[]> {
  let chunk: Uint8Array[] = [];
  let bytes = 0;
  for await (const piece of pieces) {
    chunk.push(piece);
    bytes += piece.length;
    if (bytes < chunkSize) continue;
    yield chunk;
    chunk = [];
    bytes = 0;
  }
  if (chunk.length > 0) yield chunk;
}

/** @throws DamageError */
export async function readManifest(store: Store, base: Base): Promise<readonly StoredPart[]> {
  const name = manifestName(base.name);
  const { lines, sha256 } = unseal(store, name, await store.read(name));
  if (sha256 !== base.sha256) throw new DamageError(store, name, "belongs to another base");
  return lines.map((line, i) => {
    const { head, chunk, chunks, sha256: sum } = documentOf(line);
    const first = takeLine(store, name, new PartReader(name), i + 1, JSON.stringify(head ?? {}));
    if (first.kind !== "head" || !isCount(chunk) || !isCount(chunks) || typeof sum !== "string")
      throw new DamageError(store, name, "is invalid");
    return { head: first.head, chunk, chunks, sha256: sum };
  });
}

/**
 * The lines of a base's parts, a chunk at a time. Each chunk is intact; that it belongs to its part is known
 * only at the end of the part.
 * @throws DamageError
 */
export async function* readParts(
  store: Store,
  base: Base,
  parts: readonly StoredPart[],
): AsyncIterable<readonly PartLine[]> {
  for (const part of parts) {
    const { sha256 } = part;
    const names = chunkNames(base, [part]);
    const reader = new PartReader("its part");
    const hash = createHash("sha256");
    let number = 0;
    for await (const { name, bytes } of readAhead(store, names, chunksAhead)) {
      const content = unseal(store, name, bytes);
      hash.update(content.sha256);
      if (name === names.at(-1) && hash.digest("hex") !== sha256)
        throw new DamageError(store, name, "ends a part that does not match the manifest");
      yield content.lines.map((text) => takeLine(store, name, reader, ++number, text));
    }
  }
}

function takeLine(store: Store, name: string, reader: PartReader, number: number, text: string): PartLine {
  try {
    return reader.take({ number, text });
  } catch (error) {
    throw error instanceof BackupError
      ? new DamageError(store, name, `is invalid (${error.message})`)
      : error;
  }
}
