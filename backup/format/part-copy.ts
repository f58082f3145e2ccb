/**
 * Copies the parts of a keyspace from a cluster, several at a time (ADR 87). The header of a part says where
 * the next one starts, so that one is requested as soon as the header has arrived.
 * @module
 */
import { BackupError } from "../base/errors.ts";
import { type PartHead, type PartLine, PartReader } from "./parts.ts";

type Lines = AsyncIterable<readonly string[]> | Iterable<readonly string[]>;

/** A part that is complete, and whose checksum matches. */
export interface CheckedPart {
  readonly head: PartHead;
  readonly keys: number;
}

/** Adds a stored part to its backup. Parts are committed in order, and none after one that has failed. */
export type CommitPart = (part: CheckedPart) => Promise<void> | void;

export interface PartCopy {
  /** The start of the first part to copy, in hex. */
  readonly start: string;
  readonly partsAtOnce: number;
  /** Copies only the first part. A retry does, because the others may have caused the failure. */
  readonly isFirstOnly: boolean;
  open(start: string): Promise<Lines>;
  /** Receives the number of rows that have arrived, also in parts that fail later. */
  readonly onRows?: (rows: number) => void;
  /**
   * Stores a part provisionally. Each piece has whole lines.
   * @param index - counts the parts of this copy from 0
   */
  store(pieces: AsyncIterable<Uint8Array>, index: number): Promise<CommitPart>;
}

/**
 * After a failure, the parts that follow the failed one are useless: its shard may have other bounds at the
 * next attempt. Nothing is in flight when the call ends, so the caller can remove what was not committed.
 * @throws the error of the first part that failed
 */
export async function copyParts(copy: PartCopy): Promise<void> {
  if (copy.isFirstOnly) return new Transfer(copy, copy.start, 0).commit();
  const transfers: Transfer[] = [];
  let start: string | undefined = copy.start;
  let index = 0;
  try {
    while (start !== undefined || transfers.length > 0) {
      if (start !== undefined && transfers.length < copy.partsAtOnce) {
        const transfer: Transfer = new Transfer(copy, start, index++);
        transfers.push(transfer);
        start = await transfer.nextStart;
      } else await transfers.shift()?.commit();
    }
  } finally {
    await Promise.allSettled(transfers.map((transfer) => transfer.cancel()));
  }
}

/** One attempt at one part. */
class Transfer {
  readonly #nextStart = Promise.withResolvers<string | undefined>();
  /** The start of the next part; undefined if this one is the last, or has failed before its header. */
  readonly nextStart = this.#nextStart.promise;
  readonly #stored: Promise<CommitPart>;
  #head: PartHead | undefined;
  #keys: number | undefined;
  #isCancelled = false;

  constructor(copy: PartCopy, start: string, index: number) {
    this.#stored = copy.store(this.#checked(copy, start), index);
    const ended = (): void => this.#nextStart.resolve(undefined);
    this.#stored.then(ended, ended);
  }

  /** Waits for the end of the part. */
  async commit(): Promise<void> {
    const commit = await this.#stored;
    if (this.#head === undefined || this.#keys === undefined)
      throw new BackupError("failed", "the cluster's response is not a part of a backup");
    await commit({ head: this.#head, keys: this.#keys });
  }

  /** Cancels the transfer, and settles when it has ended, which is when its next lines arrive. */
  async cancel(): Promise<void> {
    this.#isCancelled = true;
    await this.#stored;
  }

  /**
   * Yields the part's bytes, and validates them. The request is sent at the first read, so that a store that
   * cannot start leaves no response open.
   */
  async *#checked(copy: PartCopy, start: string): AsyncIterable<Uint8Array> {
    const reader = new PartReader("the cluster's response");
    let number = 0;
    for await (const lines of await copy.open(start)) {
      if (this.#isCancelled) throw new BackupError("failed", "an earlier part has failed");
      const piece = Buffer.from(`${lines.join("\n")}\n`);
      if (reader.skipRows(lines, piece)) {
        number += lines.length;
        copy.onRows?.(lines.length);
      } else for (const text of lines) this.#note(reader.take({ number: ++number, text }), copy);
      yield piece;
    }
    reader.end();
  }

  #note(line: PartLine, copy: PartCopy): void {
    if (line.kind === "item") copy.onRows?.(1);
    if (line.kind === "end") this.#keys = line.keys;
    if (line.kind !== "head") return;
    this.#head = line.head;
    this.#nextStart.resolve(line.head.end === "" ? undefined : line.head.end);
  }
}
