import { equalBytes, revisionOfRow } from "#proto";
import { invariant, partitionPoint } from "#runtime";
import { Budget } from "./budget.ts";
import { firstRecordFrom, type LogRecord, recordsOf, withReplaced } from "./log-blocks.ts";
import type { Section } from "./log-section.ts";
import { timeOfSaved } from "./past-rows.ts";
import type { RowSource } from "./ranges.ts";
import type { RowWriter } from "./state-rows.ts";
import type { VersionLog } from "./version-log.ts";

/** The longest end of a log that is read whole, in blocks and bytes. */
const recentMax = { rows: 128, bytes: 256 * 1024 };

/** A block that a reader has loaded. It has every record of its section between its two revisions. */
interface LoadedBlock {
  /** Undefined for the open block. */
  readonly row: Uint8Array | undefined;
  firstRevision: number;
  readonly lastRevision: number;
  bytes: Uint8Array;
  isEdited: boolean;
}

/**
 * Finds and edits the records of a version log, for one request or command. It loads each block once, because
 * keys that are written together are usually read together. Nothing else may change the log meanwhile.
 */
export class LogReader {
  /** The blocks that were requested from the source. Those that miss count, or a fetch would be unbounded. */
  seeks = 0;
  readonly #source: RowSource;
  readonly #log: VersionLog;
  /** Ascending in each section. */
  readonly #loaded = new Map<Section, LoadedBlock[]>();

  constructor(source: RowSource, log: VersionLog) {
    this.#source = source;
    this.#log = log;
  }

  /**
   * The record of the put that gave a key a revision; undefined if its version is keyed or deleted.
   * @throws ProtocolError
   */
  find(key: Uint8Array, revision: number): LogRecord | undefined {
    const block = this.#blockOf(key, revision);
    const record = block && firstRecordFrom(block.bytes, revision);
    // A row that precedes the window may share its revision with a put in another shard, merged since.
    return record?.revision === revision && equalBytes(record.key, key) ? record : undefined;
  }

  /**
   * Visits a key's consecutive records after a commit time, from that of a revision backwards.
   * @param visit - returns the row that the record's put has replaced, which names the next record
   * @throws ProtocolError
   */
  follow(
    key: Uint8Array,
    newestRevision: number,
    afterMicros: number,
    visit: (record: LogRecord) => Uint8Array | undefined,
  ): void {
    // No revision is below the commit time of its change (R75).
    for (let revision = newestRevision; revision > afterMicros;) {
      const record = this.find(key, revision);
      if (record === undefined || record.micros <= afterMicros) return;
      revision = revisionOfRow(visit(record));
    }
  }

  mayHaveRecordsFrom(revision: number): boolean {
    return this.#log.sections.some(({ lastRevision }) => lastRevision >= revision);
  }

  /**
   * All records from a revision on; undefined if they are too many.
   * @throws ProtocolError
   */
  recordsFrom(revision: number): LogRecord[] | undefined {
    const budget = new Budget(recentMax.rows, recentMax.bytes);
    const blocks: [section: Section, row?: Uint8Array, value?: Uint8Array][] = [];
    for (const section of this.#log.sections) {
      if (section.lastRevision < revision) continue;
      const recent = section.blocks(Math.max(revision, section.oldestRevision));
      budget.walk(this.#source, recent, (row, value) => blocks.push([section, row, value]));
      budget.spendRow(section.openBytes);
      if (budget.isSpent) return undefined;
      blocks.push([section]);
    }
    const records = blocks.flatMap(([section, row, value]) =>
      recordsOf(this.#add(section, row, value).bytes),
    );
    return records.filter((record) => record.revision >= revision);
  }

  /** Removes a record that `find` has returned, or puts another in its place. `write` stores the change. */
  replace(record: LogRecord, replacement?: LogRecord): void {
    const block = this.#blockOf(record.key, record.revision);
    invariant(block !== undefined, "only a record that was found is edited");
    block.bytes = withReplaced(block.bytes, record.revision, replacement);
    block.isEdited = true;
  }

  /**
   * Writes each edited block once.
   * @returns their bytes
   */
  write(tx: RowWriter): number {
    let writtenBytes = 0;
    for (const [section, blocks] of this.#loaded)
      for (const { row, bytes } of blocks.filter(({ isEdited }) => isEdited)) {
        section.rewrite(tx, row, bytes);
        writtenBytes += bytes.length;
      }
    this.#loaded.clear();
    return writtenBytes;
  }

  #blockOf(key: Uint8Array, revision: number): LoadedBlock | undefined {
    const section = this.#log.sectionOf(key, revision);
    if (section === undefined) return undefined;
    const blocks = this.#blocksOf(section);
    const known = blocks[partitionPoint(blocks, ({ lastRevision }) => lastRevision < revision)];
    if (known !== undefined && known.firstRevision <= revision) return known;
    this.seeks += 1;
    const [row, value] = this.#source.scan(section.blocks(revision), { limit: 1 }).rows;
    const block = this.#add(section, row, value);
    block.firstRevision = Math.min(block.firstRevision, revision);
    return block;
  }

  /** Adds a closed block, or without a row the open one, unless it is loaded already. */
  #add(section: Section, row: Uint8Array | undefined, value: Uint8Array | undefined): LoadedBlock {
    const blocks = this.#blocksOf(section);
    const lastRevision = row === undefined ? Number.POSITIVE_INFINITY : timeOfSaved(row);
    const at = partitionPoint(blocks, (block) => block.lastRevision < lastRevision);
    const known = blocks[at];
    if (known?.lastRevision === lastRevision) return known;
    const bytes = value ?? section.copyOpenBlock();
    const firstRevision = firstRecordFrom(bytes, 0)?.revision ?? lastRevision;
    const block = { row, firstRevision, lastRevision, bytes, isEdited: false };
    blocks.splice(at, 0, block);
    return block;
  }

  #blocksOf(section: Section): LoadedBlock[] {
    return this.#loaded.getOrInsertComputed(section, () => []);
  }
}
