import {
  compareBytes,
  encodeTransient,
  escapeKey,
  FieldReader,
  keyspaceRow,
  metaTags,
  noBytes,
} from "#proto";
import { invariant, partitionPoint } from "#runtime";
import type { Range } from "#storage";
import type { Budget } from "./budget.ts";
import {
  blockBytesMax,
  blockOf,
  blockRow,
  blocksBetween,
  type LogRecord,
  packed,
  recordBytesOf,
  recordsOf,
  writeRecord,
} from "./log-blocks.ts";
import { keyOfSaved, timeOfSaved } from "./past-rows.ts";
import type { RowBatch } from "./ranges.ts";
import { type RowWriter, stateFormat } from "./state-rows.ts";
import type { Version } from "./versions.ts";

const noBuffer: Buffer = Buffer.alloc(0);

/**
 * The index of the section that takes a key's new records, or -1.
 * @param sections - ascending
 */
export function sectionIndexOf(sections: readonly Section[], key: Uint8Array): number {
  return partitionPoint(sections, ({ start }) => compareBytes(start, key) <= 0) - 1;
}

/**
 * One sequence of blocks in a version log. It has the logged versions of the keys from its start up to the
 * start of the shard's next section. Its newest records form the open block, which is stored in the section's
 * own row: `tag | keyspace | escaped start`. Blocks close by their size alone, so replicas are equal (R38).
 */
export class Section {
  readonly keyspace: number;
  /** An encoded key. */
  readonly start: Uint8Array;
  /** No record of this section has a lower revision. */
  oldestRevision: number;
  /** No record of this section has a higher revision. */
  lastRevision: number;
  #undividedRevision = 0;
  /** Whether the section's row is outdated. */
  #isDirty = true;
  readonly #row: Uint8Array;
  /** Holds the open block. Appends reuse it, so nothing may keep a view. */
  #buffer = noBuffer;
  #openBytes = 0;

  constructor(keyspace: number, start: Uint8Array, oldestRevision: number, lastRevision: number) {
    this.keyspace = keyspace;
    // A view would keep a whole log entry in memory.
    this.start = Uint8Array.from(start);
    this.oldestRevision = oldestRevision;
    this.lastRevision = lastRevision;
    this.#row = Uint8Array.from(keyspaceRow(metaTags.shardVersionSections, keyspace, escapeKey(start)));
  }

  /** @throws ProtocolError */
  static decode(keyspace: number, row: Uint8Array, value: Uint8Array): Section {
    const f = FieldReader.of(value, "section of a version log");
    f.choice([stateFormat]);
    const section = new Section(keyspace, keyOfSaved(row), f.integer(), f.integer());
    section.#undividedRevision = f.integer();
    section.#setOpenBlock(f.bytes());
    section.#isDirty = false;
    return section;
  }

  /** During a division, the records up to this revision are still in an earlier section; otherwise 0. */
  get undividedRevision(): number {
    return this.#undividedRevision;
  }

  setUndivided(revision: number): void {
    this.#isDirty ||= revision !== this.#undividedRevision;
    this.#undividedRevision = revision;
  }

  get openBytes(): number {
    return this.#openBytes;
  }

  copyOpenBlock(): Uint8Array {
    return Buffer.from(this.#openBlock);
  }

  openRecords(): LogRecord[] {
    return recordsOf(this.copyOpenBlock());
  }

  /** The closed blocks whose keys have a revision from `first` to `last`. */
  blocks(first: number = this.oldestRevision, last: number = this.lastRevision): Range {
    return blocksBetween(this.keyspace, this.start, first, last);
  }

  /** @returns the bytes of the record */
  append(tx: RowWriter, key: Uint8Array, commitMicros: number, version: Version): number {
    invariant(version.revision > this.lastRevision, "a section's revisions ascend (R142)");
    const bytes = recordBytesOf(key, version);
    if (this.#openBytes + bytes > blockBytesMax) this.closeBlock(tx);
    this.lastRevision = version.revision;
    this.#isDirty = true;
    if (bytes > blockBytesMax) {
      const block = Buffer.allocUnsafe(bytes);
      writeRecord(block, 0, key, commitMicros, version);
      this.#putLastBlock(tx, block);
      return bytes;
    }
    this.#reserve(this.#openBytes + bytes);
    writeRecord(this.#buffer, this.#openBytes, key, commitMicros, version);
    this.#openBytes += bytes;
    return bytes;
  }

  closeBlock(tx: RowWriter): void {
    if (this.#openBytes === 0) return;
    this.#putLastBlock(tx, this.copyOpenBlock());
    this.#openBytes = 0;
    this.#isDirty = true;
  }

  /** Stores consecutive records that a division has taken from their blocks. */
  putBlocks(tx: RowWriter, records: readonly LogRecord[]): void {
    for (const block of packed(records)) {
      const [first, last] = [block[0], block.at(-1)];
      invariant(first !== undefined && last !== undefined, "a block has a record");
      tx.put("meta", blockRow(this.keyspace, this.start, last.revision), blockOf(block));
      this.oldestRevision = Math.min(this.oldestRevision, first.revision);
    }
    this.#isDirty = true;
  }

  /**
   * Replaces the records of a block.
   * @param row - undefined for the open block
   */
  rewrite(tx: RowWriter, row: Uint8Array | undefined, block: Uint8Array): void {
    if (row === undefined) this.#setOpenBlock(block);
    else if (block.length === 0) tx.delete("meta", row);
    else tx.put("meta", row, block);
  }

  /**
   * Deletes the records up to a revision, oldest first. It reads those, and one block more.
   * @returns false if the budget has ended first
   */
  prune(batch: RowBatch, revision: number, budget: Budget): boolean {
    this.#isDirty = true;
    const last = budget.walk(batch, this.blocks(this.oldestRevision, revision), (row) =>
      batch.delete("meta", row),
    );
    if (last !== undefined) {
      this.oldestRevision = Math.min(timeOfSaved(last) + 1, revision);
      return false;
    }
    budget.spendSeek();
    const [row, value] = batch.scan(this.blocks(revision + 1), { limit: 1 }).rows;
    const records = value === undefined ? this.openRecords() : recordsOf(value);
    const kept = records.filter((record) => record.revision > revision);
    if (kept.length < records.length) this.rewrite(batch, row, blockOf(kept));
    // A purge may have removed all later records of this block, and not those of the next.
    const bound = row === undefined ? this.lastRevision : timeOfSaved(row);
    this.oldestRevision = kept[0]?.revision ?? bound;
    return true;
  }

  checkpoint(tx: RowWriter): void {
    if (this.#isDirty) this.write(tx);
  }

  write(tx: RowWriter): void {
    this.#isDirty = false;
    const { oldestRevision, lastRevision, undividedRevision } = this;
    const fields = [stateFormat, oldestRevision, lastRevision, undividedRevision, this.#openBlock];
    tx.put("meta", this.#row, encodeTransient(fields));
  }

  /** Deletes the row of a section that has no records. */
  remove(tx: RowWriter): void {
    invariant(this.#openBytes === 0, "a section is pruned before it is removed (R142)");
    tx.delete("meta", this.#row);
  }

  copy(): Section {
    const section = new Section(this.keyspace, this.start, this.oldestRevision, this.lastRevision);
    section.#undividedRevision = this.undividedRevision;
    section.#setOpenBlock(this.#openBlock);
    return section;
  }

  get #openBlock(): Uint8Array {
    return this.#openBytes === 0 ? noBytes : this.#buffer.subarray(0, this.#openBytes);
  }

  #setOpenBlock(block: Uint8Array): void {
    this.#openBytes = 0;
    this.#reserve(block.length);
    this.#buffer.set(block);
    this.#openBytes = block.length;
    this.#isDirty = true;
  }

  #putLastBlock(tx: RowWriter, block: Uint8Array): void {
    tx.put("meta", blockRow(this.keyspace, this.start, this.lastRevision), block);
  }

  /** The buffer grows on demand, because most of a node's thousands of shards have few writes. */
  #reserve(bytes: number): void {
    if (bytes <= this.#buffer.length) return;
    const larger = Buffer.allocUnsafeSlow(Math.max(bytes, Math.min(2 * bytes, blockBytesMax)));
    larger.set(this.#openBlock);
    this.#buffer = larger;
  }
}
