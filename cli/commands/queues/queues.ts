import type { QueueCounts } from "#client";
import { toJson, utf8Of } from "#client/bytes";
import { checkIds, type ListedJob, QueueDirectory } from "#client/queues";
import { commandErrorOf, openClient } from "../../api/client.ts";
import { print, printList } from "../../api/documents.ts";
import { type Action, withActions } from "../../args/actions.ts";
import { json, keyspace, yes } from "../../args/flags.ts";
import { environmentName, UsageError } from "../../args/setting.ts";
import type { Context, Run } from "../../command.ts";
import { CommandError, exitCodes } from "../../exit-codes.ts";
import { shellWord } from "../../output/shell.ts";
import type { Column } from "../../output/table.ts";
import { plainText } from "../../output/values.ts";
import { deferInterrupt } from "../data/interruption.ts";
import { all, cursor, limit, prefix } from "./flags.ts";

const pageItems = 100;
/** The jobs that are retried or removed at once. */
const concurrency = 16;
/** `--json` prints the whole payload. */
const payloadCharsMax = 200;

type Row = { readonly name: string } & QueueCounts;

const columns: readonly Column<Row>[] = [
  { title: "QUEUE", cell: ({ name }) => plainText(name) },
  ...(["waiting", "delayed", "active", "failed"] as const).map((state) => ({
    title: state.toUpperCase(),
    cell: (row: Row) => row[state],
    right: true,
  })),
];

function directoryOf(context: Context): QueueDirectory {
  const given = context.values.get(prefix);
  if (given === "")
    throw new UsageError("queues: --prefix is empty; omit it for the queues without a prefix");
  return new QueueDirectory(openClient(context), given);
}

/**
 * @throws CommandError if the queue has no keys, so that a mistyped name does not look like an empty queue
 */
async function directoryWith(context: Context, name: string): Promise<QueueDirectory> {
  const directory = directoryOf(context);
  if (await directory.has(name)) return directory;
  throw new CommandError(exitCodes.notFound, `${describe(context, name)} does not exist`);
}

function describe({ values }: Context, name: string): string {
  const given = values.get(prefix);
  const under = given === undefined ? "" : ` with the prefix ${plainText(given)}`;
  return `the queue ${plainText(name)}${under} in keyspace ${values.get(keyspace, "default")}`;
}

const list: Action = {
  flags: [],
  run: async (context) => {
    const directory = directoryOf(context);
    const rows: Row[] = [];
    let next: string | undefined;
    do {
      const page = await directory.names(pageItems, next);
      for (const name of page.items) rows.push({ name, ...(await directory.open(name).counts()) });
      next = page.cursor ?? undefined;
    } while (next !== undefined);
    return printList(context, columns, rows);
  },
};

const show: Action = {
  names: "queue",
  flags: [],
  run: async (context, name) => {
    const counts = await (await directoryWith(context, name)).open(name).counts();
    return printList(context, columns, [{ name, ...counts }]);
  },
};

const failed: Action = {
  names: "queue",
  flags: [limit, cursor],
  run: async (context, name) => {
    const { values, io } = context;
    const directory = await directoryWith(context, name);
    let left = values.get(limit, Number.POSITIVE_INFINITY);
    let next = values.get(cursor);
    do {
      const page = await directory.failed(name, Math.min(left, pageItems), next);
      io.out(page.items.map(values.get(json, false) ? jobJson : jobText).join(""));
      await io.flushed();
      left -= page.items.length;
      next = page.cursor ?? undefined;
    } while (next !== undefined && left > 0);
    if (next !== undefined) io.err(`More jobs may follow: continue with --cursor ${shellWord(next)}\n`);
    return exitCodes.ok;
  },
};

function payloadOf({ value }: ListedJob): unknown {
  return utf8Of(value) ?? toJson(value);
}

function jobJson(job: ListedJob): string {
  const { id, attempts, error, failedAt, contentType } = job;
  const row = { id, attempts, error, failed_at: failedAt, value: payloadOf(job), content_type: contentType };
  return `${JSON.stringify(row)}\n`;
}

function jobText(job: ListedJob): string {
  const payload = plainText(payloadOf(job));
  return [
    plainText(job.id),
    `  failed   ${job.failedAt.toJSON()}, at attempt ${job.attempts}`,
    `  error    ${plainText(job.error)}`,
    `  payload  ${payload.slice(0, payloadCharsMax)}${payload.length > payloadCharsMax ? "…" : ""}\n`,
  ].join("\n");
}

/** Only `--all` on the command line selects every job, so that no unset variable can. */
function checkSelection({ values, environment }: Context, action: string, ids: readonly string[]): void {
  const fail = (why: string): never => {
    throw new UsageError(`queues ${action}: ${why}`);
  };
  checkIds(ids);
  if (!values.get(all, false))
    return ids.length > 0 ? undefined : fail("give the ids of failed jobs, or --all");
  if (values.source(all) !== "flag") fail("--all is valid only on the command line");
  if (ids.length > 0) fail("give ids or --all, not both");
  for (const setting of [keyspace, prefix]) {
    const variable = environmentName(setting.flag);
    if (environment[variable] === "" && values.source(setting) !== "flag")
      fail(`${variable} is empty; unset it, or give --${setting.flag}`);
  }
}

/** @throws UsageError without a terminal, and CommandError unless the user agrees */
async function confirmRemoval(context: Context, name: string): Promise<void> {
  const which = `all failed jobs of ${describe(context, name)}`;
  const answer = await context.io.ask(`Delete ${which}? [y/N] `);
  if (answer === undefined) throw new UsageError(`queues rm: this deletes ${which}: confirm with --yes`);
  if (!/^y(es)?$/i.test(answer.trim())) throw new CommandError(exitCodes.failed, "nothing was deleted");
}

async function* failedIds(directory: QueueDirectory, name: string): AsyncIterable<readonly string[]> {
  let next: string | undefined;
  do {
    const page = await directory.failed(name, pageItems, next);
    yield page.items.map(({ id }) => id);
    next = page.cursor ?? undefined;
  } while (next !== undefined);
}

/** Each job is changed atomically, but not all together, so a failure reports how many were. */
function changing(action: "retry" | "rm", method: "retry" | "remove", done: string): Action {
  const run = async (context: Context, name: string): Promise<number> => {
    const { args, values, io } = context;
    const given = args.slice(2);
    checkSelection(context, action, given);
    const isAll = given.length === 0;
    const directory = await directoryWith(context, name);
    if (action === "rm" && isAll && !values.get(yes, false)) await confirmRemoval(context, name);
    const [queue, checkInterrupt] = [directory.open(name), deferInterrupt(context)];
    const missing: string[] = [];
    let count = 0;
    const summary = (): string => `${done} ${count} ${count === 1 ? "job" : "jobs"}`;
    const change = async (id: string): Promise<void> => {
      if (await queue[method](id)) count += 1;
      else if (!isAll) missing.push(id);
    };
    try {
      for await (const page of isAll ? failedIds(directory, name) : [given])
        for (const ids = [...new Set(page)]; ids.length > 0; ) {
          checkInterrupt();
          for (const result of await Promise.allSettled(ids.splice(0, concurrency).map(change)))
            if (result.status === "rejected") throw result.reason;
        }
    } catch (thrown) {
      const error = commandErrorOf(thrown);
      if (count === 0 || !(error instanceof CommandError)) throw error;
      throw new CommandError(exitCodes.unknown, `${error.message}\n  ${summary()} before the failure`);
    }
    print(context, { [done]: count, missing }, () => `${summary()}\n`);
    for (const id of missing) io.err(`kvorum: no failed job has the id ${plainText(id)}\n`);
    return missing.length > 0 ? exitCodes.notFound : exitCodes.ok;
  };
  return { names: "queue", many: true, flags: action === "rm" ? [all, yes] : [all], run };
}

const dispatch = withActions("queues", [limit, cursor, all, yes], list, {
  show,
  failed,
  retry: changing("retry", "retry", "retried"),
  rm: changing("rm", "remove", "removed"),
});

/** `kvorum queues [show|failed|retry|rm QUEUE [ID…]]` */
export const queues: Run = (context) =>
  dispatch(context).catch((error: unknown) => {
    throw commandErrorOf(error);
  });
