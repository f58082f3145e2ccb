/** An archive's state at one time, as the source of a restore. @module */
import { formatTime } from "#proto/times";
import type { Context } from "../../command.ts";
import { CommandError, exitCodes } from "../../exit-codes.ts";
import type { Row } from "../data/rows.ts";
import { readIntactPlan } from "./archive/intact-plan.ts";
import type { Archive, Plan, PlannedKeyspace } from "./archive/reader.ts";
import { type RestoreOptions, type Selection, selectsKey } from "./restore-options.ts";
import type { Restored } from "./restore-report.ts";
import { restoreFrom } from "./restorer.ts";
import { SavedKeyspace } from "./saved-keyspace.ts";
import { type Section, savedRowOf } from "./section.ts";
import { SortedRows } from "./sorted-rows.ts";

/**
 * Restores the state at one time. Every object that this needs is read and verified before the first change
 * (R81). A damaged base is replaced by an older one, if the archive has one.
 * @param at - a commit time, or the latest restorable one
 * @returns the time, the keyspaces, and what was done in each
 * @throws CommandError; if the time cannot be restored, it lists those that can
 */
export function restoreArchive(
  context: Context,
  archive: Archive,
  at: number | "latest",
  options: RestoreOptions,
): Promise<Restored> {
  async function* source(onKeys: (keys: number) => void): AsyncIterable<Section> {
    let rows = new SortedRows();
    try {
      yield await readIntactPlan(context, archive, at, options.keyspace, async (plan) => {
        await rows.close();
        rows = new SortedRows();
        await reduce(archive, plan, options, rows, onKeys);
        return sectionOf(plan, rows);
      });
    } finally {
      await rows.close();
    }
  }
  return restoreFrom(context, source, options);
}

/** Leaves in `rows` the last selected row of each key. A key whose TTL had ended by then is absent. */
async function reduce(
  archive: Archive,
  plan: Plan,
  selection: Selection,
  rows: SortedRows,
  onKeys: (keys: number) => void,
): Promise<void> {
  const put = (keyspace: string, row: Row, revision: number): void => {
    const hasEnded = row.expiresMs !== undefined && row.expiresMs * 1_000 <= plan.timeMicros;
    if (selectsKey(selection, row.key))
      rows.set(keyspace, row.key, hasEnded ? undefined : savedRowOf(row, revision));
  };
  for (const keyspace of plan.keyspaces) {
    for await (const lines of archive.baseLines(keyspace, plan.only)) {
      for (const line of lines) if (line.kind === "item") put(keyspace.name, line.row, line.revision);
      onKeys(lines.length);
      await rows.spill();
    }
  }
  const names = new Map(plan.keyspaces.map(({ span, name }) => [span, name]));
  for await (const transactions of archive.changes(plan)) {
    for (const { changes } of transactions) {
      for (const change of changes) {
        const name = names.get(change.span) ?? "";
        if (change.type === "put") put(name, change.row, change.revision);
        else if (selectsKey(selection, change.key)) rows.set(name, change.key, undefined);
      }
      onKeys(changes.length);
    }
    await rows.spill();
  }
}

async function sectionOf({ timeMicros, keyspaces: planned }: Plan, sorted: SortedRows): Promise<Section> {
  const keyspaces = new Map(planned.map((keyspace) => [keyspace.name, shapeOf(keyspace)]));
  await sorted.summarize((name) => keyspaces.get(name)?.rows);
  return {
    time: timeMicros,
    asOf: formatTime(timeMicros),
    keyspaces: [...keyspaces.values()],
    isSorted: true,
    rows: () => sorted.rows(),
  };
}

function shapeOf({ name, heads: [first, ...rest], historyMs }: PlannedKeyspace): SavedKeyspace {
  if (first === undefined)
    throw new CommandError(exitCodes.failed, `the archive's base of keyspace ${name} has no part`);
  const saved = new SavedKeyspace(first, historyMs);
  for (const head of rest) saved.addPart(head);
  return saved;
}
