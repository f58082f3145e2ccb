/**
 * What a restore tells the user.
 * @module
 */
import { type Restored, totalOf } from "#backup";
import { plural } from "#runtime";
import type { Context } from "../../command.ts";
import { plainText } from "../../output/values.ts";
import { undoLine } from "../data/undo-line.ts";

/** The writes that are planned, as lines. */
export function planText({ asOf, options, keyspaces, skipped }: Restored): string {
  const keys = options.prefix === undefined ? "" : `, keys that start with ${plainText(options.prefix)}`;
  const lines = keyspaces.map(({ name, source, state, counts }) => {
    const from = source.name === name ? "" : ` (from ${source.name})`;
    const steps = [
      ...(state === "missing" ? ["create the keyspace"] : []),
      `add ${plural(counts.missing, "key")}`,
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
    `restored ${plural(restored, "key")}`,
    ...(result.options.overwrite === true ? [`deleted ${deleted}`] : []),
    ...clause(newer + raced, `kept ${newer + raced} that are newer in the cluster`),
    ...clause(unchanged, `left ${unchanged} unchanged`),
  ].join(", ");
}

/** The keyspaces that differ from the source after the restore. */
function mixedKeyspaces({ keyspaces, withOtherKeys }: Restored): readonly string[] {
  const withNewer = keyspaces.filter(({ counts }) => counts.newer > 0).map(({ name }) => name);
  return [...new Set([...withNewer, ...withOtherKeys])];
}

/** A restored key has a new revision, so it cannot be told from a later write, and both causes are named. */
export function mixtureLines(result: Restored): readonly string[] {
  const names = mixedKeyspaces(result);
  if (names.length === 0) return [];
  const which = `${names.length === 1 ? "keyspace" : "keyspaces"} ${names.join(", ")}`;
  const known = new Set(result.keyspaces.map(({ name }) => name));
  const unknown = names.filter((name) => !known.has(name));
  return [
    `warning: the result is a mixture: ${which} kept keys that differ from the source, or that it lacks`,
    "they are later writes, or were left by the restore of another backup, such as an older one",
    ...(unknown.length === names.length
      ? []
      : ["to replace the newer keys too, and delete added ones, pass --overwrite"]),
    ...unknown.map((name) => `the source has no keyspace ${name}, and a restore deletes none`),
  ];
}

export function structureLines({ keyspaces }: Restored): readonly string[] {
  return keyspaces.flatMap(({ warnings }) => warnings);
}

/** What was changed before a failure. */
export function failureText(context: Context, result: Restored): string {
  const { restored, deleted, unknown } = totalOf(result);
  const created = result.keyspaces.filter(({ state }) => state === "created");
  const names =
    created.length === 0 ? "" : `; keyspaces created: ${created.map(({ name }) => name).join(", ")}`;
  const inDoubt = unknown === 0 ? "" : `; ${unknown} more may have been written`;
  const done =
    restored + deleted + unknown === 0
      ? `no key was restored${names}`
      : `${summaryText(result)}${inDoubt}${names}; they stay, and a repeated restore skips them`;
  const isStarted = restored + deleted + unknown > 0 && result.time !== undefined;
  const time = isStarted ? [`to continue with the same state, pass --at ${result.asOf}`] : [];
  return [done, ...time, ...structureLines(result), ...undoLines(context, result)].join("\n  ");
}

/** For each keyspace with history that an overwrite has changed, the command that reverts this. */
function undoCommands(context: Context, { options, action, keyspaces }: Restored): readonly string[] {
  if (options.overwrite !== true) return [];
  return keyspaces
    .filter(({ hasHistory, counts }) => hasHistory && counts.restored + counts.deleted + counts.unknown > 0)
    .map(({ name }) => undoLine(context, { prefix: options.prefix ?? "", action }, name));
}

export function undoLines(context: Context, result: Restored): readonly string[] {
  return undoCommands(context, result).map((command) => `To undo this restore: ${command}`);
}

/** The result for `--json`. `newer` includes `unchanged`, unless the restore overwrites. */
export function resultDocument(context: Context, result: Restored): object {
  const { time, options, keyspaces } = result;
  const total = totalOf(result);
  const { overwrite = false, dryRun = false } = options;
  const { unchanged, expired } = total;
  const mixed = mixedKeyspaces(result);
  return {
    restored: dryRun ? total.missing + total.differing : total.restored,
    newer: total.newer + total.raced + (overwrite ? 0 : unchanged),
    expired,
    unchanged: overwrite || unchanged > 0 ? unchanged : undefined,
    deleted: overwrite ? total[dryRun ? "extra" : "deleted"] : undefined,
    time,
    mixed: mixed.length > 0 ? mixed : undefined,
    ...(overwrite && !dryRun ? { action: result.action, undo: undoCommands(context, result) } : {}),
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
