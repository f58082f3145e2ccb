/**
 * Reads the store of a stopped node without changing its data directory (R118).
 * @module
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Engine } from "../contract/engine.ts";
import { isDamage, isLastingDamage, StorageError } from "../contract/errors.ts";
import { readDamage } from "../disk/damage-record.ts";
import type { Finding } from "../offline/finding.ts";
import { readJournalRows } from "../offline/journal-rows.ts";
import { lockWithoutChange } from "../offline/locks.ts";
import { ReadingEngine } from "../offline/reading-engine.ts";
import { type BoundedRange, type Salvaged, salvageRange } from "../offline/salvage-range.ts";
import { openShadow } from "../offline/shadow.ts";
import type { RocksOptions } from "../rocks/rocks.ts";
import { SequenceFile } from "../rocks/sequence-file.ts";
import { OverlayBatch } from "../rows/overlay.ts";
import { checkFormat, openWatermark } from "./data-directory.ts";

export interface DamagedStore {
  /** The rows of RocksDB, under those of the journal. A read of a bad block throws `read_failed`. */
  readonly engine: Engine;
  /** The defects that the opening has found. Bad blocks are found only by reading them. */
  readonly findings: readonly Finding[];
  /** Reads a range in key order, and continues after each bad block. */
  readonly salvage: (range: BoundedRange) => Generator<Salvaged>;
}

/**
 * Reads what is left of a store.
 * @throws StorageError `locked`, `unknown_format`, or `open_failed` if nothing can be read
 */
export function withDamagedStore<T>(
  dir: string,
  options: RocksOptions,
  read: (store: DamagedStore) => Promise<T>,
): Promise<T> {
  return withStore(dir, options, "keep", (store) =>
    read({ ...store, findings: store.findings.length > 0 ? store.findings : pastLoss(dir) }),
  );
}

/**
 * RocksDB deletes the files that it has forgotten, and rewrites its logs, when a node opens it. If the node
 * cannot put them back, only the record of the damage may show that rows are missing.
 */
function pastLoss(dir: string): readonly Finding[] {
  const reason = readDamage(dir);
  if (reason === undefined || isLastingDamage(reason)) return [];
  return [{ effect: "lost", text: `the node has recorded damage (${reason})` }];
}

/**
 * Reads the rows with which the node would start.
 * @throws StorageError `damaged` unless the store is sound, and otherwise as `withDamagedStore` does
 */
export function withSoundStore<T>(
  dir: string,
  options: RocksOptions,
  read: (engine: Engine) => Promise<T>,
): Promise<T> {
  return withStore(dir, options, "drop", ({ engine, findings }) => {
    const reason = readDamage(dir) ?? findings.find(({ effect }) => effect !== "torn")?.text;
    if (reason !== undefined) throw new StorageError("damaged", `the store in ${dir} is damaged: ${reason}`);
    return read(engine);
  });
}

async function withStore<T>(
  dir: string,
  options: RocksOptions,
  tail: "keep" | "drop",
  read: (store: DamagedStore) => Promise<T>,
): Promise<T> {
  await checkFormat(dir);
  const scratch = makeScratch();
  const closers = [() => rmSync(scratch, { recursive: true })];
  try {
    closers.unshift(lockWithoutChange(dir));
    const findings: Finding[] = [];
    const report = (finding: Finding): void => void findings.push(finding);
    const base = openShadow(dir, scratch, new SequenceFile(dir, options.clock, options.logger), report);
    closers.unshift(() => base.close());
    const journaled = new OverlayBatch(new ReadingEngine(base));
    readJournalRows(dir, journaled, { tail, synced: openWatermark(dir, options).recorded, report });
    return await read({
      engine: new ReadingEngine(journaled),
      findings,
      salvage: (range) => salvageRange(base, journaled.changesIn(range), range),
    });
  } finally {
    for (const close of closers) close();
  }
}

function makeScratch(): string {
  try {
    return mkdtempSync(join(tmpdir(), "kvorum-shadow-"));
  } catch (error) {
    const why = `a temporary folder cannot be created (${(error as Error).message})`;
    throw new StorageError("open_failed", `${why}: set TMPDIR to a writable one`, error);
  }
}

/** A damaged store may fail its last flush. */
export async function closeDespiteDamage(engine: Engine): Promise<void> {
  await engine.close().catch((error: unknown) => {
    if (!isDamage(error)) throw error;
  });
}
