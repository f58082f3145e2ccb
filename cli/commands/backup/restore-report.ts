/** What a restore tells the user. @module */
import { plainText } from "../../output/values.ts";
import { keyCount } from "../data/bulk-put.ts";
import { historyCommand, type KeyspaceState } from "./restore-keyspaces.ts";
import type { RestoreOptions } from "./restore-options.ts";
import { Counts } from "./restore-target.ts";
import type { SourceKeyspace } from "./saved-keyspace.ts";
import type { Section } from "./section.ts";

export interface RestoredKeyspace extends KeyspaceState {
  /** Its name in the cluster. */
  readonly name: string;
  readonly source: SourceKeyspace;
  readonly counts: Counts;
}

/** What a restore has done so far. */
export interface Restored extends Pick<Section, "time" | "asOf"> {
  readonly options: RestoreOptions;
  /** The `Kvorum-Action` of its writes. */
  readonly action: string;
  /** For each keyspace with history that an overwrite has changed, the command that reverts this. */
  readonly undo: readonly string[];
  readonly keyspaces: readonly RestoredKeyspace[];
  /** The keyspaces of the source that have no key with the prefix. */
  readonly skipped: readonly string[];
}

export function totalOf({ keyspaces }: Restored): Counts {
  return Counts.sum(keyspaces.map(({ counts }) => counts));
}

/** The writes that are planned, as lines. */
export function planText({ asOf, options, keyspaces, skipped }: Restored): string {
  const keys = options.prefix === undefined ? "" : `, keys that start with ${plainText(options.prefix)}`;
  const lines = keyspaces.map(({ name, source, state, counts }) => {
    const from = source.name === name ? "" : ` (from ${source.name})`;
    const steps = [
      ...(state === "missing" ? ["create the keyspace"] : []),
      `add ${keyCount(counts.missing)}`,
      `replace ${counts.differing}`,
      ...(options.overwrite === true ? [`delete ${counts.extra}`] : []),
      ...clause(counts.newer, `keep ${counts.newer} newer`),
      ...clause(counts.unchanged, `leave ${counts.unchanged} unchanged`),
      ...clause(counts.expired, `skip ${counts.expired} expired`),
    ];
    return `  ${name}${from}: ${steps.join(", ")}\n`;
  });
  const others = skipped.map(
    (name) => `  ${name}: left as it is, because the source has no such key in it\n`,
  );
  return `state as of ${asOf}${keys}\n${[...lines, ...others].join("")}`;
}

/** The acknowledged writes, and the keys that needed none. */
export function summaryText(result: Restored): string {
  const { restored, deleted, newer, raced, unchanged } = totalOf(result);
  return [
    `restored ${keyCount(restored)}`,
    ...(result.options.overwrite === true ? [`deleted ${deleted}`] : []),
    ...clause(newer + raced, `kept ${newer + raced} that are newer in the cluster`),
    ...clause(unchanged, `left ${unchanged} unchanged`),
  ].join(", ");
}

/** What was changed before a failure. */
export function failureText(result: Restored): string {
  const { restored, deleted, unknown } = totalOf(result);
  const created = result.keyspaces.filter(({ state }) => state === "created");
  const names =
    created.length === 0 ? "" : `; keyspaces created: ${created.map(({ name }) => name).join(", ")}`;
  const inDoubt = unknown === 0 ? "" : `; ${unknown} more may have been written`;
  const done =
    restored + deleted + unknown === 0
      ? `no key was restored${names}`
      : `${summaryText(result)}${inDoubt}${names}; they stay, and a repeated restore skips them`;
  const histories = created
    .filter(({ source }) => source.historyMs > 0)
    .map(({ name, source }) => `after it, switch on key history: ${historyCommand(name, source.historyMs)}`);
  const isStarted = restored + deleted + unknown > 0 && result.time !== undefined;
  const time = isStarted ? [`to continue with the same state, pass --at ${result.asOf}`] : [];
  return [done, ...time, ...histories, ...undoLines(result)].join("\n  ");
}

export function undoLines({ undo }: Restored): readonly string[] {
  return undo.map((command) => `To undo this restore: ${command}`);
}

/** The result for `--json`. `newer` includes `unchanged`, unless the restore overwrites. */
export function resultDocument(result: Restored): object {
  const { time, options, keyspaces } = result;
  const total = totalOf(result);
  const { overwrite = false, dryRun = false } = options;
  const { unchanged, expired } = total;
  return {
    restored: dryRun ? total.missing + total.differing : total.restored,
    newer: total.newer + total.raced + (overwrite ? 0 : unchanged),
    expired,
    unchanged: overwrite || unchanged > 0 ? unchanged : undefined,
    deleted: overwrite ? total[dryRun ? "extra" : "deleted"] : undefined,
    time,
    ...(overwrite && !dryRun ? { action: result.action, undo: result.undo } : {}),
    ...(dryRun
      ? {
          dry_run: true,
          create: keyspaces.filter(({ state }) => state === "missing").map(({ name }) => name),
        }
      : {}),
  };
}

function clause(count: number, text: string): readonly string[] {
  return count === 0 ? [] : [text];
}
