/**
 * An archive's state at one time, as the source of a restore.
 * @module
 */
import { formatTime } from "#proto/times";
import { readIntactPlan } from "../archive/intact-plan.ts";
import type { Archive, Plan, PlannedKeyspace } from "../archive/reader.ts";
import { laterKeyspaces } from "../archive/warnings.ts";
import type { Environment, Timers } from "../base/environment.ts";
import { BackupError } from "../base/errors.ts";
import type { Row } from "../format/rows.ts";
import { type Selection, selectsKey } from "./options.ts";
import { SavedKeyspace } from "./saved-keyspace.ts";
import { type Section, type Sections, savedRowOf } from "./section.ts";
import { SortedRows } from "./sorted-rows.ts";

/**
 * The state at one time. Every object that this needs is read and verified before the section is yielded
 * (R81). A damaged base is replaced by an older one, if the archive has one. If the time cannot be restored,
 * the BackupError lists those that can.
 * @param at - a commit time, or the latest restorable one
 */
export function archiveSections(
  context: Environment,
  archive: Archive,
  at: number | "latest",
  options: Selection,
): Sections {
  return async function* (onKeys) {
    let rows = new SortedRows(context.temporary);
    try {
      yield await readIntactPlan(context, archive, at, options.keyspace, async (plan) => {
        await rows.close();
        rows = new SortedRows(context.temporary);
        const revision = await reduce(archive, plan, options, rows, onKeys);
        return {
          ...(await contentOf(context.clock, plan, rows)),
          archive: archive.id,
          lacksLaterWrites: at === "latest" && laterKeyspaces(archive, plan).length > 0,
          lastRevision: Math.max(revision, archive.endMicros),
          isConsistent: true,
          configuration: configurationOf(archive),
        };
      });
    } finally {
      await rows.close();
    }
  };
}

/** Releases up to 0.6.0 record only in the marker that an archive is partial. */
function configurationOf({ index, marker: { keyspace: only } }: Archive): Section["configuration"] {
  return index.configuration ?? (only === undefined ? undefined : { keyspaces: [], only });
}

/**
 * Leaves in `rows` the last selected row of each key. A key whose TTL had ended by then is absent.
 * @returns the highest revision among the changes, which may be above their commit time (R75)
 */
async function reduce(
  archive: Archive,
  plan: Plan,
  selection: Selection,
  rows: SortedRows,
  onKeys: (keys: number) => void,
): Promise<number> {
  let lastRevision = 0;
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
        lastRevision = Math.max(lastRevision, change.revision);
        const name = names.get(change.span) ?? "";
        if (change.type === "put") put(name, change.row, change.revision);
        else if (selectsKey(selection, change.key)) rows.set(name, change.key, undefined);
      }
      onKeys(changes.length);
    }
    await rows.spill();
  }
  return lastRevision;
}

async function contentOf(
  clock: Timers,
  { timeMicros, keyspaces: planned }: Plan,
  sorted: SortedRows,
): Promise<Pick<Section, "time" | "asOf" | "keyspaces" | "isSorted" | "rows">> {
  const keyspaces = new Map(planned.map((keyspace) => [keyspace.name, shapeOf(clock, keyspace)]));
  await sorted.summarize((name) => keyspaces.get(name)?.rows);
  return {
    time: timeMicros,
    asOf: formatTime(timeMicros),
    keyspaces: [...keyspaces.values()],
    isSorted: true,
    rows: () => sorted.rows(),
  };
}

function shapeOf(
  clock: Timers,
  { name, heads: [first, ...rest], historyMs }: PlannedKeyspace,
): SavedKeyspace {
  if (first === undefined)
    throw new BackupError("failed", `the archive's base of keyspace ${name} has no part`);
  const saved = new SavedKeyspace(clock, first, historyMs);
  for (const head of rest) saved.addPart(head);
  return saved;
}
