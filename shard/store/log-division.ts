/**
 * Divides a section of a version log before a split (R142). The new sections follow their source, and share
 * one `undividedRevision`, which falls as their records leave the source's blocks.
 * @module
 */
import { invariant } from "#runtime";
import { Budget } from "./budget.ts";
import { type LogRecord, recordsOf } from "./log-blocks.ts";
import { type Section, sectionIndexOf } from "./log-section.ts";
import type { RowBatch } from "./ranges.ts";

/** The blocks that one command moves (R13). Part of the log's meaning (R11). */
const slice = { rows: 128, bytes: 256 * 1024 };

/** Continues the divisions among a shard's sections by one slice. */
export function moveUndivided(batch: RowBatch, sections: readonly Section[]): void {
  const budget = new Budget(slice.rows, slice.bytes);
  for (const [at, source] of sections.entries()) {
    if (budget.isSpent) return;
    if (source.undividedRevision > 0) continue;
    let end = at + 1;
    while ((sections[end]?.undividedRevision ?? 0) > 0) end += 1;
    if (end > at + 1) moveNewest(batch, source, sections.slice(at + 1, end), budget);
  }
}

/** Moves the newest undivided records, so that pruning, which takes the oldest, has less to rewrite. */
function moveNewest(batch: RowBatch, source: Section, targets: readonly Section[], budget: Budget): void {
  const undividedRevision = targets[0]?.undividedRevision;
  invariant(
    targets.every((section) => section.undividedRevision === undividedRevision),
    "the sections of one division advance together (R142)",
  );
  const blocks: LogRecord[][] = [];
  const takeBlock = (row: Uint8Array, value: Uint8Array): void => {
    blocks.push(recordsOf(value));
    batch.delete("meta", row);
  };
  const last = budget.walk(batch, source.blocks(source.oldestRevision, undividedRevision), takeBlock, true);
  budget.spendSeek();
  const records = blocks.reverse().flat();
  const bySection = Map.groupBy(records, ({ key }) => targets[sectionIndexOf(targets, key)] ?? source);
  for (const [section, own] of bySection) section.putBlocks(batch, own);
  const firstMoved = last === undefined ? undefined : records[0];
  for (const section of targets) section.setUndivided(firstMoved === undefined ? 0 : firstMoved.revision - 1);
}
