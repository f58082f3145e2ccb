import { checkIds, QueueDirectory } from "#client/internal";
import { commandErrorOf, openClient } from "../../api/client.ts";
import { print, printList } from "../../api/documents.ts";
import { type Action, withActions } from "../../args/actions.ts";
import { keyspace, yes } from "../../args/flags.ts";
import { requireCommandLine, UsageError } from "../../args/setting.ts";
import type { Context, Run } from "../../command.ts";
import { CommandError, exitCodes } from "../../exit-codes.ts";
import { confirm } from "../../output/confirm.ts";
import { KeyProgress, showingProgress } from "../../output/key-progress.ts";
import { shellWord } from "../../output/shell.ts";
import { plainText } from "../../output/values.ts";
import { deferInterrupt } from "../data/interruption.ts";
import { all, cursor, limit, prefix } from "./flags.ts";
import { noteOtherPrefixes } from "./other-prefixes.ts";
import {
  failedRow,
  failedText,
  jobRow,
  jobText,
  type QueueRow,
  queueColumns,
  scheduleColumns,
  scheduleRow,
} from "./output.ts";

const pageItems = 100;
/** The jobs that are changed at once. */
const concurrency = 16;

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

async function rowOf(directory: QueueDirectory, name: string): Promise<QueueRow> {
  const [counts, { isPaused, schedules }] = await Promise.all([
    directory.open(name).counts(),
    directory.status(name),
  ]);
  return { name, ...counts, schedules, paused: isPaused };
}

const list: Action = {
  flags: [],
  run: async (context) => {
    const directory = directoryOf(context);
    const rows: QueueRow[] = [];
    let next: string | undefined;
    await showingProgress(context, async (_, progress) => {
      progress.start("counted the jobs of", 0, "queue");
      do {
        const page = await directory.names(pageItems, next);
        for (const name of page.items) {
          rows.push(await rowOf(directory, name));
          progress.advance(1);
        }
        next = page.cursor ?? undefined;
      } while (next !== undefined);
    });
    const code = printList(context, queueColumns, rows);
    if (context.values.get(prefix) === undefined) await noteOtherPrefixes(context, rows.length === 0);
    return code;
  },
};

const show: Action = {
  names: "queue",
  flags: [],
  run: async (context, name) => {
    const row = await rowOf(await directoryWith(context, name), name);
    return printList(context, queueColumns, [row]);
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
      for (const job of page.items) print(context, failedRow(job), () => failedText(job));
      await io.flushed();
      left -= page.items.length;
      next = page.cursor ?? undefined;
    } while (next !== undefined && left > 0);
    if (next !== undefined) io.err(`More jobs may follow: continue with --cursor ${shellWord(next)}\n`);
    return exitCodes.ok;
  },
};

const get: Action = {
  names: "queue",
  many: true,
  flags: [],
  run: async (context, name) => {
    const ids = [...new Set(context.args.slice(2))];
    if (ids.length === 0) throw new UsageError("queues get: give the ids of jobs");
    checkIds(ids);
    const directory = await directoryWith(context, name);
    let code: number = exitCodes.ok;
    for (const id of ids) {
      const job = await directory.job(name, id);
      if (job === null) {
        context.io.err(`kvorum: no job has the id ${plainText(id)}: it is completed, cancelled or unknown\n`);
        code = exitCodes.notFound;
      } else print(context, jobRow(job), () => jobText(job));
    }
    return code;
  },
};

const schedules: Action = {
  names: "queue",
  flags: [],
  run: async (context, name) => {
    const found = await (await directoryWith(context, name)).open(name).schedules().toArray();
    return printList(context, scheduleColumns, found.map(scheduleRow));
  },
};

function pausing(method: "pause" | "resume", done: string): Action {
  const run = async (context: Context, name: string): Promise<number> => {
    await (await directoryWith(context, name)).open(name)[method]();
    return print(context, { name, paused: method === "pause" }, () => `${done} ${describe(context, name)}\n`);
  };
  return { names: "queue", flags: [], run };
}

/** Only `--all` on the command line selects every job, so that no unset variable can. */
function checkSelection({ values }: Context, action: string, ids: readonly string[]): void {
  const fail = (why: string): never => {
    throw new UsageError(`queues ${action}: ${why}`);
  };
  checkIds(ids);
  if (action === "cancel")
    return ids.length > 0 ? undefined : fail("give the ids of waiting or delayed jobs");
  if (!values.get(all, false))
    return ids.length > 0 ? undefined : fail("give the ids of failed jobs, or --all");
  requireCommandLine(values, `queues ${action}`, [all]);
  if (ids.length > 0) fail("give ids or --all, not both");
}

async function* failedIds(directory: QueueDirectory, name: string): AsyncIterable<readonly string[]> {
  let next: string | undefined;
  do {
    const page = await directory.failed(name, pageItems, next);
    yield page.items.map(({ id }) => id);
    next = page.cursor ?? undefined;
  } while (next !== undefined);
}

const changes = {
  cancel: { method: "cancel", done: "cancelled", state: "waiting or delayed", flags: [] },
  retry: { method: "retry", done: "retried", state: "failed", flags: [all] },
  rm: { method: "remove", done: "removed", state: "failed", flags: [all, yes] },
} as const;

/** Each job is changed atomically, but not all together, so a failure reports how many were. */
function changing(action: keyof typeof changes): Action {
  const { method, done, state, flags } = changes[action];
  const run = async (context: Context, name: string): Promise<number> => {
    const { args, values, io } = context;
    const given = args.slice(2);
    checkSelection(context, action, given);
    const isAll = given.length === 0;
    const directory = await directoryWith(context, name);
    if (action === "rm" && isAll && !values.get(yes, false)) {
      const which = `all failed jobs of ${describe(context, name)}`;
      await confirm(context, "queues rm", `deletes ${which}`, `Delete ${which}?`);
    }
    const queue = directory.open(name);
    const checkInterrupt = deferInterrupt(context);
    const progress = new KeyProgress(io, false);
    const missing: string[] = [];
    let count = 0;
    const summary = (): string => `${done} ${count} ${count === 1 ? "job" : "jobs"}`;
    const change = async (id: string): Promise<void> => {
      if (await queue[method](id)) {
        count += 1;
        progress.advance(1);
      } else if (!isAll) missing.push(id);
    };
    progress.start(done, 0, "job");
    try {
      for await (const page of isAll ? failedIds(directory, name) : [given])
        for (const ids = [...new Set(page)]; ids.length > 0;) {
          checkInterrupt();
          for (const result of await Promise.allSettled(ids.splice(0, concurrency).map(change)))
            if (result.status === "rejected") throw result.reason;
        }
    } catch (thrown) {
      const error = commandErrorOf(thrown);
      if (count === 0 || !(error instanceof CommandError)) throw error;
      throw new CommandError(exitCodes.unknown, `${error.message}\n  ${summary()} before the failure`);
    } finally {
      progress.hide();
    }
    print(context, { [done]: count, missing }, () => `${summary()}\n`);
    for (const id of missing) io.err(`kvorum: no ${state} job has the id ${plainText(id)}\n`);
    return missing.length > 0 ? exitCodes.notFound : exitCodes.ok;
  };
  return { names: "queue", many: true, flags, run };
}

const dispatch = withActions("queues", [limit, cursor, all, yes], list, {
  show,
  schedules,
  pause: pausing("pause", "paused"),
  resume: pausing("resume", "resumed"),
  get,
  cancel: changing("cancel"),
  failed,
  retry: changing("retry"),
  rm: changing("rm"),
});

/** `kvorum queues [ACTION QUEUE [ID…]]` */
export const queues: Run = (context) =>
  dispatch(context).catch((error: unknown) => {
    throw commandErrorOf(error);
  });
