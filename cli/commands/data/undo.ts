import { plural } from "#runtime";
import { newAction, withAction } from "../../api/action.ts";
import { openApi } from "../../api/api.ts";
import { print } from "../../api/documents.ts";
import { periodOf } from "../../api/keys.ts";
import { Pager } from "../../api/pager.ts";
import { RequestError } from "../../api/request.ts";
import * as set from "../../args/flags.ts";
import { UsageError } from "../../args/setting.ts";
import { formatTime } from "../../args/times.ts";
import type { Context, Run } from "../../command.ts";
import { CommandError, exitCodes } from "../../exit-codes.ts";
import { confirm } from "../../output/confirm.ts";
import { type KeyProgress, showingProgress } from "../../output/key-progress.ts";
import { plainText } from "../../output/values.ts";
import { deferInterrupt } from "./interruption.ts";
import { prefixOf } from "./key-selection.ts";
import { type UndoArguments, undoLine } from "./undo-line.ts";
import { type Page, results, resultTexts, Tally, type UndoneKey } from "./undo-tally.ts";

const sampleCharactersMax = 60;
/** No page of the count after a failure starts later than this. */
const recountMsMax = 10_000;

/** `kvorum undo`: previews the selected changes, and reverts them after a confirmation. */
export const undo: Run = async (context) => {
  const { values, io } = context;
  const given = await argumentsOf(context);
  const isDryRun = values.get(set.dryRun, false);
  const preview = await previewOf(context, given, isDryRun);
  const until = preview.last?.until ?? 0;
  if ((given.since ?? 0) > until)
    throw new UsageError(`undo: --since is in the future; the cluster's time is ${formatTime(until)}`);
  const selected = { ...given, since: given.since ?? preview.first, until };
  const result = { ...countsOf(preview), since: selected.since, until };
  const warnings = warningsOf(preview, given);
  if (isDryRun || preview.total === 0) {
    if (warnings !== "") io.err(warnings);
    return print(context, { ...result, samples: preview.samples }, () => previewText(preview, selected));
  }
  io.err(previewText(preview, selected) + warnings);
  if (preview.writes === 0) {
    if (preview.skipped > 0) await previewOf(context, selected, true);
    print(context, result, () => `${preview.summary}\n`);
    return exitCodeOf(preview);
  }
  const keys = plural(preview.writes, "key");
  if (!values.get(set.yes, false)) await confirm(context, "undo", `changes ${keys}`, `Revert ${keys}?`);
  return revert(context, selected, preview);
};

async function previewOf(outer: Context, given: UndoArguments, listsSkipped: boolean): Promise<Tally> {
  const preview = new Tally(outer, given, { api: openApi(outer), pager: new Pager(outer), isDryRun: true });
  await showingProgress(outer, async (context, progress) => {
    progress.start("previewed");
    while (!preview.isFinished) {
      const page = await advance(preview, progress);
      if (listsSkipped) await listSkipped(context, page);
    }
  }).catch((error: unknown) => {
    throw error instanceof RequestError ? withWindowHint(outer, given, error) : error;
  });
  return preview;
}

async function advance(tally: Tally, progress: KeyProgress): Promise<Page> {
  const before = tally.total;
  const page = await tally.next();
  progress.advance(tally.total - before);
  return page;
}

function withWindowHint(context: Context, given: UndoArguments, error: RequestError): CommandError {
  const { earliest } = error.problem;
  if (earliest === undefined || earliest > (given.until ?? earliest)) return error;
  const hint = `to select the changes from then on: ${undoLine(context, { ...given, since: earliest })}`;
  return new RequestError(error.exitCode, `${error.message}\n  ${hint}`, error.problem);
}

/** @throws UsageError */
async function argumentsOf(context: Context): Promise<UndoArguments> {
  const { values, args } = context;
  const keys = {
    key: args[0],
    prefix: prefixOf(context, "undo"),
    start: values.get(set.start),
    end: values.get(set.end),
  };
  const ways = [keys.key, keys.prefix, keys.start ?? keys.end].filter((way) => way !== undefined);
  if (ways.length !== 1)
    throw new UsageError("undo: give exactly one of a key, --prefix, --all, or --start and --end");
  if (keys.start === "" || keys.end === "")
    throw new UsageError("undo: --start or --end is empty; omit it for an open range");
  const by = values.get(set.by);
  const action = values.get(set.action);
  const type = values.get(set.undoType);
  if (values.get(set.since) === undefined && action === undefined)
    throw new UsageError(
      "undo: give --since, such as --since 10m, or --action; kvorum history lists the changes",
    );
  const { since, until } = await periodOf(context, openApi(context), "undo");
  return { ...keys, since, until, by, action, type };
}

async function revert(context: Context, selected: UndoArguments, preview: Tally): Promise<number> {
  const { io } = context;
  const { key, prefix, start, end, since, until } = selected;
  const action = newAction("undo");
  const ownWrites = { key, prefix, start, end, since: preview.last?.resolved, action };
  const checkInterrupt = deferInterrupt(context);
  // The preview has reached the cluster, and `--timeout` starts again after the confirmation.
  const pager = new Pager(context, checkInterrupt, true);
  const api = withAction(openApi(context), action);
  const tally = new Tally(context, selected, { api, pager, isDryRun: false });
  try {
    await showingProgress(context, async (shown, progress) => {
      progress.start("undone", preview.total);
      while (!tally.isFinished) {
        checkInterrupt();
        await listSkipped(shown, await advance(tally, progress));
      }
    });
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
    throw await withProgress(context, error, { selected, ownWrites, tally, writes: preview.writes });
  }
  const written = tally.writes > 0 ? { action, undo: undoLine(context, ownWrites) } : undefined;
  print(context, { ...countsOf(tally), since, until, ...written }, () => `${tally.summary}\n`);
  if (written !== undefined && !context.values.get(set.json, false))
    io.err(`To undo this undo: ${written.undo}\n`);
  if (tally.advice !== preview.advice) io.err(tally.advice);
  return exitCodeOf(tally);
}

interface Unfinished {
  readonly selected: UndoArguments;
  /** Selects the writes of the undo itself. */
  readonly ownWrites: UndoArguments;
  readonly tally: Tally;
  /** The keys that the preview would revert. */
  readonly writes: number;
}

/** Adds to the error of an unfinished undo how far it has come, and how to continue (R139). */
async function withProgress(
  context: Context,
  error: CommandError,
  { selected, ownWrites, tally, writes }: Unfinished,
): Promise<CommandError> {
  const isInDoubt = error.exitCode === exitCodes.unknown || tally.hasLostResponse;
  const counted = isInDoubt ? await recount(context, ownWrites) : { keys: 0, isExact: true };
  const keys = Math.max(tally.reverted, counted.keys);
  const share = `${keys} of ${plural(writes, "key")}`;
  const bound =
    keys > 0 ? `reverted at least ${share}` : `may have reverted some of ${plural(writes, "key")}`;
  const earliest = error instanceof RequestError ? error.problem.earliest : undefined;
  const lines = [
    error.message,
    counted.isExact ? `reverted ${share} so far` : `${bound}; a request had no response`,
    earliest === undefined
      ? `to continue: ${undoLine(context, selected)}`
      : earliest > (selected.until ?? 0)
        ? "the window has none of the selected changes of that shard; restore the other keys from a backup"
        : `to revert what is left in the window: ${undoLine(context, { ...selected, since: earliest })}`,
  ];
  if (!isInDoubt && keys === 0) return new CommandError(error.exitCode, lines.join("\n  "));
  const undoCommand = `to undo this undo: ${undoLine(context, ownWrites)}`;
  return new CommandError(exitCodes.unknown, [...lines, undoCommand].join("\n  "));
}

/** Key history has the writes whose responses were lost. A dry run counts them, if the cluster serves it. */
async function recount(
  context: Context,
  ownWrites: UndoArguments,
): Promise<{ keys: number; isExact: boolean }> {
  const endMs = context.io.nowMs() + recountMsMax;
  const pager: Pick<Pager, "page"> = { page: (send) => send(recountMsMax / 2) };
  const own = new Tally(context, ownWrites, { api: openApi(context), pager, isDryRun: true });
  try {
    await showingProgress(context, async ({ io }, progress) => {
      progress.start("counted");
      while (!own.isFinished && io.nowMs() < endMs) await advance(own, progress);
    });
    return { keys: own.total, isExact: own.isFinished };
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
    return { keys: own.total, isExact: error instanceof RequestError && error.problem.code === "not_found" };
  }
}

function countsOf({ counts, indexKeys }: Tally): object {
  return { counts, index_keys: indexKeys };
}

/** @throws CommandError if the undo has left a selected change in place */
function exitCodeOf({ counts, skipped }: Tally): number {
  if (counts.partial > 0)
    throw new CommandError(
      exitCodes.condition,
      `the transactions of ${plural(counts.partial, "key")} may be reverted only in part; check the keys listed as partial`,
    );
  if (skipped === 0) return exitCodes.ok;
  throw new CommandError(
    exitCodes.skipped,
    `the undo is incomplete: ${plural(skipped, "key was", "keys were")} skipped; kvorum get KEY --at TIME reads an earlier value`,
  );
}

/** One line for each key, so that the list needs no memory. */
function listSkipped({ values, io }: Context, { skipped }: Page): Promise<void> {
  const asJson = values.get(set.json, false);
  const lineOf = (item: UndoneKey): string =>
    asJson ? JSON.stringify(item) : `skipped (${item.result}): ${plainText(item.key)}${earlierText(item)}`;
  if (skipped.length > 0) io.out(skipped.map((item) => `${lineOf(item)}\n`).join(""));
  return io.flushed();
}

/** The state that the undo does not restore in a skipped key. */
function earlierText({ value, at, absent }: UndoneKey): string {
  if (at === undefined) return "";
  const time = `at ${formatTime(at)}`;
  if (absent === true) return `, which ${time} was absent`;
  return `, which ${time} was ${value === undefined ? "a value too long to show" : plainText(value)}`;
}

function shortened(text: string): string {
  return text.length > sampleCharactersMax ? `${text.slice(0, sampleCharactersMax)}…` : text;
}

/** What keeps the undo from reverting keys, or may. */
function warningsOf(preview: Tally, { since }: UndoArguments): string {
  const { advice, earliest, isComplete, isNearLimit, writes } = preview;
  const start = `Key history starts at ${formatTime(earliest)}; any earlier changes of this action are not covered.\n`;
  const limit =
    "Warning: a shard is near history_keep_bytes, so the undo's own writes may drop changes that it has yet to revert.\nRaise that setting first, with kvorum config set.\n";
  return (
    advice + (since === undefined && !isComplete ? start : "") + (isNearLimit && writes > 0 ? limit : "")
  );
}

function previewText(
  { counts, samples, total, indexKeys }: Tally,
  { since, until = 0 }: UndoArguments,
): string {
  const span = `${since === undefined ? "up" : `from ${formatTime(since)}`} to ${formatTime(until)}`;
  const index = `${plural(indexKeys, "index key")} of collections, which follow their records`;
  if (total === 0) return `no change ${span} matches${indexKeys > 0 ? `, apart from ${index}` : ""}\n`;
  const sampleOf = ({ key, result, value }: UndoneKey): string => {
    if (value === undefined) return `    ${plainText(key)}`;
    const shown = shortened(plainText(value));
    return `    ${plainText(key)}${result === "restored" ? ` = ${shown}` : `, earlier ${shown}`}`;
  };
  const sections = results.flatMap((result) => {
    const shown = samples.filter((sample) => sample.result === result).map(sampleOf);
    const more = counts[result] > shown.length ? ["    …"] : [];
    return counts[result] === 0 ? [] : [`  ${counts[result]} ${resultTexts[result]}`, ...shown, ...more];
  });
  if (indexKeys > 0) sections.push(`  and ${index}`);
  return [`The selected changes ${span} affect ${plural(total, "key")}:`, ...sections, ""].join("\n");
}
