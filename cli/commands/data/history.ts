import { type ChangePart, type ChangesPage, partsHeaders, takeChanges } from "#client/requests";
import type { ApiType } from "#proto";
import { plural } from "#runtime";
import { type Api, openApi } from "../../api/api.ts";
import { asDocument, printList } from "../../api/documents.ts";
import { pathOf, periodOf } from "../../api/keys.ts";
import { Pager } from "../../api/pager.ts";
import type { Query } from "../../api/request.ts";
import * as flags from "../../args/flags.ts";
import { UsageError } from "../../args/setting.ts";
import { formatTime } from "../../args/times.ts";
import type { Context, Run } from "../../command.ts";
import { CommandError, exitCodes } from "../../exit-codes.ts";
import { type KeyProgress, showingProgress } from "../../output/key-progress.ts";
import { type Column, show } from "../../output/table.ts";
import { plainText } from "../../output/values.ts";
import { type Burst, Bursts } from "./bursts.ts";
import { undoLine } from "./undo-line.ts";

/**
 * The first page is short, so that it appears soon. So are all pages by time, because the command holds one
 * for each part of the listing.
 */
const pageLimits = { short: 1_000, long: 10_000 };
/** The bursts that a summary shows by default: this many of actions, and as many others. */
const burstsShown = 20;

type Version = ApiType<"Version">;

/** `kvorum history (KEY | --prefix PREFIX)` */
export const history: Run = async (context) => {
  const { values, args } = context;
  const key = args[0];
  const prefix = values.get(flags.prefix);
  if ((key === undefined) === (prefix === undefined))
    throw new UsageError('history: give a key or --prefix; --prefix "" selects all keys');
  const { since, until } = await periodOf(context, openApi(context), "history");
  const query = {
    key,
    prefix,
    since: since?.toString(),
    until: until?.toString(),
    by: values.get(flags.by),
    action: values.get(flags.action),
    type: values.get(flags.changeType),
  };
  const { count, earliestMicros, isComplete } = await showingProgress(context, async (shared, progress) => {
    const listing = new Listing(shared, query, progress);
    if (values.get(flags.summary, false)) await printSummary(shared, listing, { key, prefix });
    else await printChanges(shared, listing);
    return listing;
  });
  const start = `key history starts at ${formatTime(earliestMicros)}`;
  if (count === 0) context.io.err(`kvorum: no changes found; ${start}\n`);
  else if (since !== undefined && since <= earliestMicros && !isComplete)
    context.io.err(`kvorum: ${start}; earlier changes are missing\n`);
  return exitCodes.ok;
};

/** The pages of `/v1/history`. */
class Listing {
  count = 0;
  /** The latest start of a window that a page has reported. */
  earliestMicros = 0;
  /** No page has lacked the changes before that start, because the keyspace is not that old. */
  isComplete = true;
  readonly #api: Api;
  readonly #pager: Pager;
  readonly #path: string;
  readonly #query: Query;
  readonly #progress: KeyProgress;

  constructor(context: Context, query: Query, progress: KeyProgress) {
    this.#api = openApi(context);
    this.#pager = new Pager(context);
    this.#path = pathOf(context, "history");
    this.#query = query;
    this.#progress = progress;
  }

  async *pages(shape: Query, countMax = Number.POSITIVE_INFINITY): AsyncIterable<readonly Version[]> {
    const parts: ChangePart<Version>[] = [{}];
    this.#progress.start("read", 0, "change");
    while (this.count < countMax) {
      const pageLimit = shape["order"] === "key" && this.count > 0 ? pageLimits.long : pageLimits.short;
      const items = await takeChanges(parts, Math.min(countMax - this.count, pageLimit), (cursor, limit) =>
        this.#read({ ...this.#query, ...shape, limit: String(limit), cursor }),
      );
      if (items.length === 0) return;
      this.count += items.length;
      yield items;
    }
  }

  async #read(query: Query): Promise<ChangesPage<Version>> {
    const request = { method: "GET", path: this.#path, query, headers: partsHeaders } as const;
    const { items, cursor, parts, earliest, complete } = asDocument(
      await this.#pager.page((defaultTimeoutMs) => this.#api.json({ ...request, defaultTimeoutMs })),
    );
    if (!Array.isArray(items) || typeof earliest !== "number")
      throw new CommandError(exitCodes.failed, `${this.#path}: the response has no list of changes`);
    this.earliestMicros = Math.max(this.earliestMicros, earliest);
    this.isComplete &&= complete === true;
    this.#progress.advance(items.length);
    return {
      items,
      cursor: typeof cursor === "string" ? cursor : null,
      parts: Array.isArray(parts) ? parts : [],
    };
  }
}

/** Prints each page as it arrives, so the changes need not fit in memory. */
async function printChanges({ values, io }: Context, listing: Listing): Promise<void> {
  const lineOf = values.get(flags.json, false) ? JSON.stringify : changeText;
  const shape = {
    order: values.get(flags.changeOrder),
    values: values.get(flags.keysOnly, false) ? "false" : undefined,
  };
  for await (const items of listing.pages(shape, values.get(flags.changeLimit))) {
    io.out(items.map((item) => `${lineOf(item)}\n`).join(""));
    await io.flushed();
  }
}

function changeText({ time, type, by, action, key, value }: Version): string {
  const fields = [formatTime(time), type, show(by), show(action), key];
  return (value === undefined ? fields : [...fields, value]).map(plainText).join("\t");
}

const columns: readonly Column<Burst>[] = [
  { title: "CHANGES", cell: ({ changes }) => changes, right: true },
  { title: "TYPE", cell: ({ type }) => type },
  { title: "BY", cell: ({ by }) => by },
  { title: "ACTION", cell: ({ action }) => action },
  { title: "FIRST", cell: ({ since }) => formatTime(since) },
  { title: "LAST", cell: ({ until }) => formatTime(until) },
];

/** Actions come first, so that an application's writes, however many, do not hide a mistaken command. */
async function printSummary(
  context: Context,
  listing: Listing,
  keys: { readonly key: string | undefined; readonly prefix: string | undefined },
): Promise<void> {
  const { values, io } = context;
  const bursts = new Bursts();
  for await (const items of listing.pages({ order: "key", values: "false" }))
    for (const item of items) bursts.add(item);
  const all = bursts.list();
  if (all.length === 0) return;
  const { dropped } = bursts;
  const firstOfAction = new Map<string | undefined, number>();
  for (const { action, since } of all)
    firstOfAction.set(action, Math.min(since, firstOfAction.get(action) ?? dropped.since));
  const limit = values.get(flags.changeLimit, burstsShown);
  const actions = all
    .filter(({ action }) => action !== undefined)
    .slice(0, limit)
    .map((burst) => {
      const { action } = burst;
      return { ...burst, undo: undoLine(context, { ...keys, since: firstOfAction.get(action), action }) };
    });
  const shown = [...actions, ...all.filter(({ action }) => action === undefined).slice(0, limit)];
  printList(context, columns, shown);
  if (actions.length > 0 && !values.get(flags.json, false)) {
    const lines = [...new Set(actions.map(({ undo }) => `  ${undo}\n`))];
    io.out(`\nTo revert an action:\n${lines.join("")}`);
  }
  if (shown.length < all.length)
    io.err(`kvorum: ${all.length - shown.length} smaller bursts are not shown; raise --limit\n`);
  if (dropped.changes > 0)
    io.err(
      `kvorum: too many authors and actions: ${plural(dropped.changes, "change is", "changes are")} in no count\n`,
    );
}
