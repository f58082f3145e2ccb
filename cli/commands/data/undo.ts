import { plural } from "#runtime";
import { newAction, withAction } from "../../api/action.ts";
import { type Api, openApi } from "../../api/api.ts";
import { asDocument, print } from "../../api/documents.ts";
import { pathOf } from "../../api/keys.ts";
import { type Request, RequestError } from "../../api/request.ts";
import type { Received } from "../../api/response-types.ts";
import { serverTimeMicros } from "../../api/server-time.ts";
import * as set from "../../args/flags.ts";
import { UsageError } from "../../args/setting.ts";
import { formatTime, timeResolver } from "../../args/times.ts";
import type { Context, Run } from "../../command.ts";
import { CommandError, exitCodes } from "../../exit-codes.ts";
import { progressDisplay } from "../../output/progress.ts";
import { plainText } from "../../output/values.ts";
import { deferInterrupt } from "./interruption.ts";
import { prefixOf } from "./key-selection.ts";
import { type UndoArguments, undoLine } from "./undo-line.ts";

type Page = Received<"UndoPage">;
type UndoneKey = Received<"UndoneKey">;
type Result = NonNullable<UndoneKey["result"]>;

const recordPattern = /^.+!records\//s;
const samplesMax = 5;
const sampleCharactersMax = 60;
const resultTexts: Readonly<Record<Result, string>> = {
  restored: "to restore",
  deleted: "to delete",
  unchanged: "already as before",
  changed: "skipped: changed again since",
  outside: "skipped: its transaction also wrote keys outside the selection",
  linked: "skipped: it shares a transaction with a change that is not reverted",
  expired: "skipped: the TTL of the earlier value has ended",
  lease: "skipped: the lease of the earlier value has ended or is full",
  partial: "skipped: changed while the other keys of its transaction were reverted",
  index: "skipped: it needs an index to be built or dropped",
  duplicate: "skipped: another record has its earlier value in a unique index",
};
/** The reasons that the user can remove. */
const remedies: Readonly<Partial<Record<Result, string>>> = {
  outside:
    "select a shorter prefix that has all keys of the transactions; for a collection, --prefix 'NAME!'",
  index:
    "an undo builds and drops no index. If one is younger than the earlier records, call dropIndex, repeat the undo, and call buildIndex",
  duplicate: "change or delete the records that have the unique values now, and repeat the undo",
};
const results = Object.keys(resultTexts) as Result[];

/** The sum of an undo's pages. */
class Tally {
  readonly counts = Object.fromEntries(results.map((result) => [result, 0])) as Record<Result, number>;
  readonly samples: UndoneKey[] = [];
  first: number | undefined;
  earliest = 0;
  isNearLimit = false;
  last: Page = {};
  #written = 0;
  #hasSkippedRecord = false;

  add(page: Page): void {
    this.last = page;
    this.#written += page.written ?? 0;
    this.#hasSkippedRecord ||= (page.skipped ?? []).some(isOutsideRecord);
    this.earliest = Math.max(this.earliest, page.earliest ?? 0);
    this.isNearLimit ||= page.near_limit === true;
    for (const result of results) this.counts[result] += page.counts?.[result] ?? 0;
    if (page.first !== undefined) this.first = Math.min(this.first ?? page.first, page.first);
    for (const key of [...(page.samples ?? []), ...(page.skipped ?? [])])
      if (this.samples.filter(({ result }) => result === key.result).length < samplesMax)
        this.samples.push(key);
  }

  get total(): number {
    return results.reduce((sum, result) => sum + this.counts[result], 0);
  }

  get writes(): number {
    return this.counts.restored + this.counts.deleted;
  }

  /** The keys that pages have reverted ahead of their cursors, and that no page has counted yet. */
  get uncounted(): number {
    return Math.max(0, this.#written - this.writes);
  }

  get advice(): string {
    const reasons = results.filter((result) => this.counts[result] > 0 && result in remedies);
    return reasons.map((result) => `${result}: ${remedies[result]}\n`).join("");
  }

  /** It has achieved nothing in a collection, but another command could. Plain keys do not count. */
  get isBlocked(): boolean {
    const { unchanged, index, duplicate } = this.counts;
    return this.writes + unchanged === 0 && (index + duplicate > 0 || this.#hasSkippedRecord);
  }

  get summary(): string {
    const { restored, deleted, unchanged } = this.counts;
    const skipped = this.total - this.writes - unchanged;
    return `restored ${plural(restored, "key")}, deleted ${deleted}, skipped ${skipped}${unchanged > 0 ? `; ${unchanged} already as before` : ""}`;
  }
}

function isOutsideRecord({ key, result }: UndoneKey): boolean {
  return result === "outside" && typeof key === "string" && recordPattern.test(key);
}

/** `kvorum undo`: previews the selected changes, and reverts them after a confirmation. */
export const undo: Run = async (context) => {
  const { values, io } = context;
  const given = await argumentsOf(context);
  const isDryRun = values.get(set.dryRun, false);
  const preview = await previewOf(context, given, isDryRun);
  const { until = 0 } = preview.last;
  if ((given.since ?? 0) > until)
    throw new UsageError(`undo: --since is in the future; the cluster's time is ${formatTime(until)}`);
  const selected = { ...given, since: given.since ?? preview.first, until };
  const result = { counts: preview.counts, since: selected.since, until };
  const warnings = warningsOf(preview, given);
  if (isDryRun || preview.total === 0) {
    if (warnings !== "") io.err(warnings);
    return print(context, { ...result, samples: preview.samples }, () => previewText(preview, selected));
  }
  io.err(previewText(preview, selected) + warnings);
  if (preview.writes === 0) {
    await previewOf(context, selected, true);
    print(context, result, () => `${preview.summary}\n`);
    return exitCodeOf(preview);
  }
  if (!values.get(set.yes, false)) {
    const answer = await io.ask(`Revert ${plural(preview.writes, "key")}? [y/N] `);
    if (answer === undefined)
      throw new UsageError(`undo: this changes ${plural(preview.writes, "key")}: confirm with --yes`);
    if (!/^y(es)?$/i.test(answer.trim())) throw new CommandError(exitCodes.failed, "nothing was changed");
  }
  return revert(context, selected, preview);
};

async function previewOf(context: Context, given: UndoArguments, listsSkipped: boolean): Promise<Tally> {
  const { io } = context;
  const preview = new Tally();
  const display = io.errIsTerminal ? progressDisplay(io) : undefined;
  try {
    for await (const page of pagesOf(context, openApi(context), given, true)) {
      preview.add(page);
      display?.end();
      if (listsSkipped) await listSkipped(context, page);
      display?.show({ share: 0, text: `preview: ${plural(preview.total, "key")} so far`, stage: "" });
    }
  } catch (error) {
    throw error instanceof RequestError ? withWindowHint(context, given, error) : error;
  } finally {
    display?.end();
  }
  return preview;
}

/** In a new cluster or keyspace, even `--since 10m` is before the window. */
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
  const timeOf = timeResolver(values, () => serverTimeMicros(openApi(context)));
  const since = await timeOf(set.since);
  const until = await timeOf(set.until);
  if (since !== undefined && until !== undefined && until < since)
    throw new UsageError(`undo: --until (${formatTime(until)}) is before --since (${formatTime(since)})`);
  return { ...keys, since, until, by, action, type };
}

async function* pagesOf(
  context: Context,
  api: Api,
  given: UndoArguments,
  isDryRun: boolean,
): AsyncIterable<Page> {
  const query = {
    ...given,
    all: given.prefix === "" ? "true" : undefined,
    since: given.since?.toString(),
    until: given.until?.toString(),
    dry_run: isDryRun ? "true" : undefined,
  };
  let cursor: string | undefined;
  do {
    const request: Request = {
      method: "POST",
      path: pathOf(context, "undo"),
      query: { ...query, cursor },
      harmless: true,
    };
    const page: Page = asDocument(
      await api.json(request).catch((error: unknown) => {
        // A dry run writes nothing, whatever has become of its request.
        if (isDryRun && error instanceof CommandError && error.exitCode === exitCodes.unknown)
          throw new CommandError(exitCodes.unavailable, error.message);
        throw error;
      }),
    );
    if (page.counts === undefined)
      throw new CommandError(exitCodes.failed, "the response lacks the counts: is this a Kvorum node?");
    yield page;
    cursor = page.cursor ?? undefined;
  } while (cursor !== undefined);
}

async function revert(context: Context, selected: UndoArguments, preview: Tally): Promise<number> {
  const { io } = context;
  const { key, prefix, start, end, since, until } = selected;
  const action = newAction("undo");
  const undoCommand = undoLine(context, { key, prefix, start, end, since: preview.last.resolved, action });
  const tally = new Tally();
  const display = progressDisplay(io);
  const checkInterrupt = deferInterrupt(context);
  try {
    for await (const page of pagesOf(context, withAction(openApi(context), action), selected, false)) {
      tally.add(page);
      display.end();
      await listSkipped(context, page);
      if (typeof page.cursor !== "string") break;
      checkInterrupt();
      const share = tally.total / preview.total;
      display.show({
        share,
        text: `${tally.total} of ${plural(preview.total, "key")}`,
        stage: `${Math.floor(share * 10)}`,
      });
    }
  } catch (error) {
    display.end();
    if (!(error instanceof CommandError)) throw error;
    const isUnknown = error.exitCode === exitCodes.unknown || (tally.last.in_doubt ?? 0) > 0;
    const uncounted = tally.uncounted > 0 ? `; reverted ${plural(tally.uncounted, "further key")}` : "";
    const earliest = error instanceof RequestError ? error.problem.earliest : undefined;
    const lines = [
      error.message,
      `${tally.summary}${uncounted}${isUnknown ? "; more keys may have been reverted" : ""}`,
      earliest === undefined
        ? `to continue: ${undoLine(context, selected)}`
        : earliest > (until ?? 0)
          ? "the window has none of the selected changes of that shard; restore the other keys from a backup"
          : `to revert what is left in the window: ${undoLine(context, { ...selected, since: earliest })}`,
    ];
    if (!isUnknown && tally.writes + tally.uncounted === 0)
      throw new CommandError(error.exitCode, lines.join("\n  "));
    throw new CommandError(exitCodes.unknown, [...lines, `to undo this undo: ${undoCommand}`].join("\n  "));
  }
  const written = tally.writes > 0 ? { action, undo: undoCommand } : undefined;
  print(context, { counts: tally.counts, since, until, ...written }, () => `${tally.summary}\n`);
  if (written !== undefined && !context.values.get(set.json, false))
    io.err(`To undo this undo: ${undoCommand}\n`);
  if (tally.advice !== preview.advice) io.err(tally.advice);
  if (tally.counts.partial === 0) return exitCodeOf(tally);
  throw new CommandError(
    exitCodes.condition,
    `the transactions of ${plural(tally.counts.partial, "key")} may be reverted only in part; check the keys listed as partial`,
  );
}

/** @throws CommandError */
function exitCodeOf({ isBlocked }: Tally): number {
  if (isBlocked) throw new CommandError(exitCodes.condition, "nothing was reverted: every key was skipped");
  return exitCodes.ok;
}

/** One line for each key, so that the list needs no memory. */
function listSkipped({ values, io }: Context, { skipped = [] }: Page): Promise<void> {
  const asJson = values.get(set.json, false);
  const lineOf = (item: UndoneKey): string =>
    asJson ? JSON.stringify(item) : `skipped (${item.result}): ${plainText(item.key)}`;
  if (skipped.length > 0) io.out(skipped.map((item) => `${lineOf(item)}\n`).join(""));
  return io.flushed();
}

function shortened(text: string): string {
  return text.length > sampleCharactersMax ? `${text.slice(0, sampleCharactersMax)}…` : text;
}

/** What keeps the undo from reverting keys, or may. */
function warningsOf({ advice, earliest, isNearLimit, writes }: Tally, { since }: UndoArguments): string {
  const start = `Key history starts at ${formatTime(earliest)}; any earlier changes of this action are not covered.\n`;
  const limit =
    "Warning: a shard is near history_keep_bytes, so the undo's own writes may drop changes that it has yet to revert.\nRaise that setting first, with kvorum config set.\n";
  return advice + (since === undefined ? start : "") + (isNearLimit && writes > 0 ? limit : "");
}

function previewText({ counts, samples, total }: Tally, { since, until = 0 }: UndoArguments): string {
  const span = `${since === undefined ? "up" : `from ${formatTime(since)}`} to ${formatTime(until)}`;
  if (total === 0) return `no change ${span} matches\n`;
  const sampleOf = ({ key, value }: UndoneKey): string =>
    `    ${plainText(key)}${value === undefined ? "" : ` = ${shortened(plainText(value))}`}`;
  const sections = results.flatMap((result) => {
    const shown = samples.filter((sample) => sample.result === result).map(sampleOf);
    const more = counts[result] > shown.length ? ["    …"] : [];
    return counts[result] === 0 ? [] : [`  ${counts[result]} ${resultTexts[result]}`, ...shown, ...more];
  });
  return [`The selected changes ${span} affect ${plural(total, "key")}:`, ...sections, ""].join("\n");
}
