/**
 * Reads a shard's version log from its rows, and checks its invariants, for the simulator and tests.
 * @module
 */
import { equalBytes, hexOf, inRange } from "#proto";
import { Budget } from "../store/budget.ts";
import { isLoggable, type LogRecord, recordsOf } from "../store/log-blocks.ts";
import type { Section } from "../store/log-section.ts";
import { blocksRange, type KeyRange } from "../store/owned-rows.ts";
import { keyOfSaved, timeOfSaved } from "../store/past-rows.ts";
import { allRows, type RowSource } from "../store/ranges.ts";
import { VersionLog } from "../store/version-log.ts";
import { VersionReader } from "../store/version-reader.ts";
import { decodeVersion } from "../store/versions.ts";
import type { VersionTable } from "./version-table.ts";

interface StoredRecord {
  readonly record: LogRecord;
  /** Undefined if its block belongs to no section. */
  readonly section: Section | undefined;
  /** The revision in its block's key; infinite in the open block. */
  readonly blockRevision: number;
}

/** Every stored record, whether or not a reader would find it. Each section's ascend. */
export function storedRecords(
  rows: RowSource,
  shard: KeyRange,
  log: VersionLog = new VersionLog().load(rows, shard),
): StoredRecord[] {
  const closed = [...allRows(rows, blocksRange(shard))].flatMap(([row, value]) => {
    const section = log.sections.find(({ start }) => equalBytes(start, keyOfSaved(row)));
    return recordsOf(value).map((record) => ({ record, section, blockRevision: timeOfSaved(row) }));
  });
  const blockRevision = Number.POSITIVE_INFINITY;
  const open = log.sections.flatMap((section) =>
    section.openRecords().map((record) => ({ record, section, blockRevision })),
  );
  return [...closed, ...open];
}

/** Describes the first violation of R142 in the rows of a shard, all of which must have been written. */
export function versionLogViolation(
  rows: RowSource,
  range: KeyRange,
  versions: VersionTable,
): string | undefined {
  const log = new VersionLog().load(rows, range);
  if (!versions.hasVersions && !log.isEmpty) return "no sweep will prune the log";
  const lastOfSection = new Map<Section, number>();
  const byKey = new Map<string, LogRecord[]>();
  for (const { record, section, blockRevision } of storedRecords(rows, range, log)) {
    const { key, revision } = record;
    const name = `the record of ${hexOf(key)} at revision ${revision}`;
    if (section === undefined || revision < section.oldestRevision) return `pruning will not find ${name}`;
    if (revision > blockRevision || revision <= (lastOfSection.get(section) ?? 0))
      return `${name} is out of order`;
    lastOfSection.set(section, revision);
    const change = { key, micros: record.micros, version: decodeVersion(record.value) };
    if (!isLoggable(change, versions.sinceMicros)) return `${name} must be keyed`;
    if (!versions.isActive || record.micros <= versions.sinceMicros) continue;
    if (!inRange(key, range.start, range.end)) return `${name} belongs to another shard`;
    byKey.getOrInsert(hexOf(key), []).push(record);
  }
  const reader = new VersionReader(versions.sourceOf(rows, range.keyspace));
  for (const [name, records] of byKey) {
    const violation = chainViolation(reader, records, versions.sinceMicros);
    if (violation !== undefined) return `key ${name}: ${violation}`;
  }
  return undefined;
}

/** @param records - those of one key within the window */
function chainViolation(
  reader: VersionReader,
  records: readonly LogRecord[],
  sinceMicros: number,
): string | undefined {
  const chain = { key: (records[0] as LogRecord).key, oldestMicros: sinceMicros + 1 };
  const unlimited = (): Budget => new Budget(2 ** 30, Number.POSITIVE_INFINITY);
  const keyed = new Set(reader.keyed.ofChain(chain, unlimited()).versions.map(({ micros }) => micros));
  const stored = [...keyed, ...records.map(({ micros }) => micros)].sort((a, b) => a - b);
  if (new Set(stored).size < stored.length) return "a version is stored twice";
  const found = reader.ofChain(chain, unlimited()).versions.map(({ micros }) => micros);
  if (found.join() !== stored.join()) return `a reader finds ${found.length} of ${stored.length} versions`;
  return undefined;
}
