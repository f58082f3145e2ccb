import { latin1Of, noBytes, prefixEnd } from "#proto";
import { actorOf, authoriseRange, type Permissions, permissionsWithin, resultOfFailure } from "#router/http";
import {
  type AuditResult,
  auditTarget,
  type KeyRange,
  type RangeDeleteIntent,
  type ReadSpec,
  type ScannedItem,
} from "#router/routing";
import type { Clock, Random } from "#runtime";
import {
  type Arguments,
  type CommandSpec,
  noKeys,
  noValue,
  type Responder,
  replyBytesMax,
} from "./command.ts";
import type { Cursors, Position } from "./cursors.ts";
import {
  type DatabaseRouter,
  type DatabaseServices,
  databasesCount,
  isMissing,
  keyspaceOf,
  timeoutMs,
} from "./databases.ts";
import { errorOf, rejectionOf } from "./errors.ts";
import { type Glob, readGlob } from "./glob.ts";
import { integerIn } from "./numbers.ts";
import { bulk, ok, type Reply, ReplyError, syntaxError } from "./reply.ts";

export interface DatabaseContext {
  readonly router: DatabaseRouter;
  readonly services: DatabaseServices;
  readonly cursors: Cursors;
  readonly random: Pick<Random, "below">;
  readonly clock: Pick<Clock, "soon">;
  readonly database: number;
  readonly permissions: Permissions;
  /** The IP address of the client. */
  readonly address: string | undefined;
  readonly freshness: ReadSpec;
  /** Whether the client has disconnected. */
  isClosed(): boolean;
  reserve: Responder["reserve"];
}

/** A command on an entire database. No other command of the connection runs concurrently. */
export interface DatabaseCommand extends CommandSpec {
  /** @throws ReplyError or Problem if the arguments are invalid or the command is not permitted */
  run(args: Arguments, context: DatabaseContext, done: (reply: Reply) => void): void;
}

const pageKeys = 10_000;
const pageBytesMax = 4 * 1024 * 1024;
const randomSampleKeys = 1_000;
/** Estimated memory overhead of one key in a reply. */
const keyBytes = 64;
/** The steps of a pattern that one turn takes, about 2 ms (R13). */
const sliceSteps = 500_000;

export const databaseCommands: Readonly<Record<string, DatabaseCommand>> = {
  SCAN: reading(-2, scan),
  KEYS: reading(2, ([, pattern = noValue], context, done) => {
    const glob = readGlob(pattern);
    const found: Uint8Array[] = [];
    let bytes = 0;
    const take: PageTaker = (page, next) =>
      selectMatches(context, glob, page, (keys) => {
        const before = bytes;
        for (const key of keys) {
          found.push(key);
          bytes += key.length + keyBytes;
        }
        context.reserve(bytes - before);
        next(bytes > replyBytesMax ? new ReplyError("ERR too many keys for one reply: use SCAN") : undefined);
      });
    walk(context, rangeOf(glob), take, (failure) => done(failure ?? found));
  }),
  DBSIZE: reading(1, (_, context, done) => {
    let count = 0;
    const take: PageTaker = (page, next) => {
      count += page.length;
      next();
    };
    walk(context, everything, take, (failure) => done(failure ?? count));
  }),
  RANDOMKEY: reading(1, (_, context, done) => randomKey(context, done)),
  FLUSHDB: flushing((context, done) => auditedFlush(context, false, done)),
  FLUSHALL: flushing((context, done) => auditedFlush(context, true, done)),
};

const everything: KeyRange = { start: noBytes, end: noBytes };

function permissionsHere({ permissions, database }: DatabaseContext): Permissions {
  return permissionsWithin(permissions, keyspaceOf(database));
}

function reading(arity: number, run: DatabaseCommand["run"]): DatabaseCommand {
  return { arity, flags: ["readonly"], keys: noKeys, run };
}

function flushing(run: (context: DatabaseContext, done: (reply: Reply) => void) => void): DatabaseCommand {
  return {
    arity: -1,
    flags: ["write"],
    keys: noKeys,
    run([, how, ...more], context, done) {
      const known = how === undefined || ["SYNC", "ASYNC"].includes(latin1Of(how).toUpperCase());
      if (!known || more.length > 0) throw syntaxError();
      run(context, done);
    },
  };
}

/** The range of keys that start with the pattern's literal prefix. */
function rangeOf({ prefix }: Glob): KeyRange {
  return { start: prefix, end: prefixEnd(prefix) ?? noBytes };
}

interface Page {
  readonly items: readonly ScannedItem[];
  /** The start of the next page; undefined on the last page. */
  readonly rest?: Uint8Array;
}

/**
 * @param fail - called if the page cannot be read
 * @throws Problem if the client may not read the range
 */
function readPage(
  context: DatabaseContext,
  range: KeyRange,
  how: { readonly limit: number; readonly reverse?: true },
  fail: (error: ReplyError) => void,
  take: (page: Page) => void,
): void {
  const { router, database, freshness } = context;
  authoriseRange(permissionsHere(context), "read", range);
  const intent = {
    keyspace: keyspaceOf(database),
    range,
    keysOnly: true,
    reverse: false,
    maxBytes: pageBytesMax,
    isAbandoned: () => context.isClosed(),
  };
  router.scan({ ...intent, timeoutMs, ...freshness, ...how }, (outcome) => {
    if (isMissing(outcome)) take({ items: [] });
    else if (outcome.kind === "failed") fail(errorOf(outcome));
    else take(outcome);
  });
}

/** Receives each page of a walk, and calls `next` to continue, or with an error to stop. */
type PageTaker = (page: readonly ScannedItem[], next: (failure?: ReplyError) => void) => void;

/** Reads all pages of a range. */
function walk(
  context: DatabaseContext,
  range: KeyRange,
  take: PageTaker,
  done: (failure: ReplyError | undefined) => void,
): void {
  readPage(context, range, { limit: pageKeys }, done, ({ items, rest }) =>
    take(items, (failure) => {
      if (failure !== undefined || rest === undefined || context.isClosed()) done(failure);
      else walk(context, { ...range, start: rest }, take, done);
    }),
  );
}

/** Matches a page in slices, so that no pattern stalls the process. It stops if the client disconnects. */
function selectMatches(
  { clock, isClosed }: DatabaseContext,
  glob: Glob,
  page: readonly ScannedItem[],
  done: (keys: Uint8Array[]) => void,
): void {
  const found: Uint8Array[] = [];
  const items = page.values();
  const matchSlice = (): void => {
    for (let steps = 0; steps < sliceSteps;) {
      const key = items.next().value?.key;
      if (key === undefined) return done(found);
      if (glob.matches(key)) found.push(key);
      steps += glob.stepsFor(key);
    }
    if (isClosed()) done(found);
    else clock.soon(matchSlice);
  };
  matchSlice();
}

function scan(
  [, from = noValue, ...options]: Arguments,
  context: DatabaseContext,
  done: (reply: Reply) => void,
): void {
  const { cursors, database, permissions } = context;
  const { glob, limit, isOtherType } = readScanOptions(options);
  const cursor = cursorIn(from);
  const range = rangeOf(glob);
  const owner = permissions.principal.name;
  const readFrom = (position: Position | undefined): void =>
    readPage(context, { ...range, start: position?.start ?? range.start }, { limit }, done, (page) =>
      selectMatches(context, glob, isOtherType ? [] : page.items, (keys) => {
        const next = page.rest && cursors.add(owner, cursor, { ...position, database, start: page.rest });
        done([bulk(String(next ?? 0)), keys]);
      }),
    );
  if (cursor === 0) return readFrom(undefined);
  cursors.find(owner, cursor, (position) => {
    if (position?.database !== database) return done(unknownCursor);
    try {
      readFrom(position);
    } catch (error) {
      done(rejectionOf(error));
    }
  });
}

const unknownCursor = new ReplyError(
  "ERR the cursor has expired, or the node that issued it has stopped: restart the scan with 0",
);

function cursorIn(argument: Uint8Array): number {
  const text = latin1Of(argument);
  if (!/^\d{1,20}$/.test(text)) throw new ReplyError("ERR invalid cursor");
  return Number(text);
}

interface ScanOptions {
  readonly glob: Glob;
  readonly limit: number;
  /** `TYPE` named a type other than string, so no key matches. */
  readonly isOtherType: boolean;
}

/** @throws ReplyError */
function readScanOptions(args: readonly Uint8Array[]): ScanOptions {
  let options: ScanOptions = { glob: readGlob(Buffer.from("*")), limit: 10, isOtherType: false };
  for (let i = 0; i < args.length; i += 2) {
    const name = latin1Of(args[i] ?? noBytes).toUpperCase();
    const value = args[i + 1];
    if (value === undefined) throw syntaxError();
    if (name === "MATCH") options = { ...options, glob: readGlob(value) };
    else if (name === "TYPE")
      options = { ...options, isOtherType: latin1Of(value).toLowerCase() !== "string" };
    else if (name === "COUNT" && integerIn(value) >= 1)
      options = { ...options, limit: Math.min(integerIn(value), pageKeys) };
    else throw syntaxError();
  }
  return options;
}

/** Picks a random key. Every key can be chosen, but in a large database the distribution is not uniform. */
function randomKey(context: DatabaseContext, done: (reply: Reply) => void): void {
  const pick = (items: readonly ScannedItem[]): Reply =>
    items[context.random.below(Math.max(1, items.length))]?.key ?? null;
  readPage(context, everything, { limit: randomSampleKeys }, done, (first) => {
    if (first.rest === undefined) return done(pick(first.items));
    readPage(context, everything, { limit: 1, reverse: true }, done, ({ items: [last] }) => {
      const start = pointBetween(first.items[0]?.key ?? noBytes, last?.key ?? noBytes, context.random);
      readPage(context, { start, end: noBytes }, { limit: randomSampleKeys }, done, ({ items }) =>
        done(pick(items.length === 0 ? first.items : items)),
      );
    });
  });
}

function pointBetween(first: Uint8Array, last: Uint8Array, random: Pick<Random, "below">): Uint8Array {
  let common = 0;
  while (common < first.length && first[common] === last[common]) common += 1;
  const low = first[common] ?? 0;
  const high = last[common] ?? 0;
  const more = [low + random.below(Math.max(1, high - low + 1)), random.below(256), random.below(256)];
  return Buffer.concat([first.subarray(0, common), Buffer.from(more)]);
}

/** @throws Problem forbidden */
function auditedFlush(context: DatabaseContext, isAll: boolean, done: (reply: Reply) => void): void {
  const { services, database, permissions, address } = context;
  const databases = isAll ? [...Array(databasesCount).keys()] : [database];
  const actor = actorOf(permissions, address, "redis");
  const target = auditTarget(Object.entries({ keyspace: databases.map(keyspaceOf).join(), all: true }));
  try {
    authoriseRange(isAll ? permissions : permissionsHere(context), "write", everything);
  } catch (error) {
    services.audit.deny(actor, "deleteRange", target);
    throw error;
  }
  const trail = services.audit.begin({ ...actor, type: "data", operation: "deleteRange", target });
  const finish = (reply: Reply, result: AuditResult): void => {
    services.audit.end(trail, result);
    done(reply);
  };
  services.audit.whenStored(trail, () => flush(context, databases, finish));
}

/** Deletes all keys of the databases. As in Redis, there is no overall timeout. */
function flush(
  context: DatabaseContext,
  [database, ...others]: readonly number[],
  done: (reply: Reply, result: AuditResult) => void,
  position: Pick<RangeDeleteIntent, "range" | "from"> = { range: everything },
  attribution = context.permissions.attribution,
  count = 0,
): void {
  const progress = { count, action: attribution?.action };
  if (database === undefined) return done(ok, { outcome: "ok", ...progress });
  if (context.isClosed()) return done(ok, { outcome: "partial", ...progress });
  const intent = { keyspace: keyspaceOf(database), ...position, attribution, timeoutMs };
  context.router.deleteRange(intent, (outcome) => {
    if (outcome.kind === "failed" && !isMissing(outcome)) {
      const result = resultOfFailure(outcome.code, outcome.outcome);
      return done(errorOf(outcome), { ...result, ...progress, count: count + (outcome.deletedAtLeast ?? 0) });
    }
    const page = outcome.kind === "failed" ? undefined : outcome;
    const { rest, from, action, deleted = 0 } = page ?? {};
    // All pages share the action of the first, so that one undo selects them.
    const next = action === undefined ? attribution : { by: attribution?.by ?? "", action };
    if (rest === undefined) flush(context, others, done, undefined, next, count + deleted);
    else {
      const left = { range: { ...everything, start: rest }, from };
      flush(context, [database, ...others], done, left, next, count + deleted);
    }
  });
}
