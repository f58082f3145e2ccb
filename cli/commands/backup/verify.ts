import {
  aheadWarning,
  backupSections,
  type Checked,
  checkArchive,
  configurationLine,
  isArchive,
  lacksTokens,
  openArchive,
  rangeText,
  type TimeRange,
} from "#backup";
import { plural } from "#runtime";
import { print } from "../../api/documents.ts";
import type { Context } from "../../command.ts";
import { exitCodes } from "../../exit-codes.ts";
import { type KeyProgress, showingProgress } from "../../output/key-progress.ts";
import { environmentOf } from "./environment.ts";
import { withoutTokens } from "./flags.ts";
import { savedBackupOf } from "./saved-backup.ts";
import { openArchiveStore } from "./store.ts";

/** `kvorum backup verify DEST`: reads every object, and needs no cluster. */
export function verify(context: Context, source: string): Promise<number> {
  const check = isArchive(source) ? verifyArchive : verifyBackup;
  return showingProgress(context, (shared, progress) => check(shared, source, progress));
}

async function verifyArchive(context: Context, source: string, progress: KeyProgress): Promise<number> {
  const { store, keyring } = await openArchiveStore(context, source);
  const markerDamage: string[] = [];
  const archive = await openArchive(store, (text) => markerDamage.push(text));
  progress.start("checked", 0, "object");
  const found = await checkArchive(archive, () => progress.advance(1));
  progress.hide();
  const checked = {
    ...found,
    damage: [...markerDamage, ...found.damage],
    damaged: markerDamage.length + found.damaged,
  };
  const used = keyring && [...keyring.used].sort();
  const { ranges, gaps, keyspaces, damage, damaged, bases, segments, transactions } = checked;
  const { clock, log } = environmentOf(context);
  const ahead = aheadWarning(archive, clock.wallMicros());
  if (ahead !== undefined) log(`warning: ${ahead}`);
  const isLacking = lacksTokens(archive.index.configuration);
  const times = ({ fromMicros, toMicros }: TimeRange): object => ({ from: fromMicros, to: toMicros });
  const document = {
    ranges: ranges.map(times),
    gaps: gaps.map((gap) => ({ ...times(gap), reason: gap.reason })),
    keyspaces: keyspaces.map(({ name, ranges: own }) => ({ name, ranges: own.map(times) })),
    ...{ bases, segments, transactions, damaged, damage },
    encryption_keys: used,
    lost: checked.lost || undefined,
    partial: checked.keyspace,
    lacks_tokens: isLacking || undefined,
    ahead: ahead === undefined ? undefined : true,
  };
  print(
    context,
    document,
    () => textOf(checked) + configurationLine(archive.index.configuration) + keyLines(used),
  );
  if (isLacking && !context.values.get(withoutTokens, false)) {
    log("the archive lacks the stored tokens: give its archiver the role backup, or pass --without-tokens");
    return exitCodes.failed;
  }
  return damaged > 0 || ranges.length === 0 ? exitCodes.failed : exitCodes.ok;
}

function textOf({
  ranges,
  gaps,
  keyspaces,
  damage,
  damaged,
  bases,
  segments,
  transactions,
  lost,
  keyspace: only,
}: Checked): string {
  const periods = [
    ...ranges.map((range) => ({ ...range, text: `restorable  ${rangeText(range)}` })),
    ...gaps.map((gap) => ({ ...gap, text: `gap         ${rangeText(gap)}  ${gap.reason}` })),
  ];
  const listOf = (all: readonly TimeRange[]): string => all.map(rangeText).join(", ") || "none";
  const different = keyspaces.filter((keyspace) => listOf(keyspace.ranges) !== listOf(ranges));
  const lines = [
    ...(only === undefined ? [] : [`partial     it holds only keyspace ${only}`]),
    ...periods.sort((a, b) => a.fromMicros - b.fromMicros).map(({ text }) => text),
    ...(ranges.length === 0 ? ["no time is restorable"] : []),
    ...different.map(({ name, ranges: own }) => `keyspace ${name} alone: ${listOf(own)}`),
    ...damage.map((text) => `damaged: ${text}`),
    ...(lost === 0 ? [] : [`lost earlier, and made up for by new bases: ${plural(lost, "object")}`]),
    `bases: ${bases}, segments: ${segments}, transactions: ${transactions}, damaged objects: ${damaged}`,
  ];
  return `${lines.join("\n")}\n`;
}

/** @param used - the public keys of the keys that a restore needs */
function keyLines(used: readonly string[] = []): string {
  return used.map((recipient) => `needs the key ${recipient}\n`).join("");
}

/** @throws CommandError at the first damage */
async function verifyBackup(context: Context, source: string, progress: KeyProgress): Promise<number> {
  const found = { keyspaces: [] as string[], keys: 0, as_of: "" };
  const count = (keys: number): void => {
    found.keys += keys;
    progress.advance(keys);
  };
  const backup = await savedBackupOf(context, source);
  const sections = backupSections(environmentOf(context), backup, {});
  progress.start("checked");
  let contents = "";
  let isLacking = false;
  let omitted: readonly string[] | undefined;
  for await (const { keyspaces, asOf, configuration, omitted: lacking = [] } of sections(count)) {
    if (lacking.length > 0) omitted = lacking;
    contents = configurationLine(configuration);
    isLacking = lacksTokens(configuration);
    found.keyspaces.push(...keyspaces.map(({ name }) => name));
    found.as_of = asOf;
  }
  progress.hide();
  const { keyspaces, keys, as_of: asOf } = found;
  const used = backup.keyring && [...backup.keyring.used].sort();
  const summary = `intact: ${plural(keys, "key")} of ${keyspaces.join(", ")}, as of ${asOf}\n`;
  return print(
    context,
    { ...found, omitted, lacks_tokens: isLacking || undefined, encryption_keys: used },
    () => summary + contents + keyLines(used),
  );
}
