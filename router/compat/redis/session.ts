import { latin1Of, marksSince } from "#proto";
import { authorise, checkKey, type Grant, grantWithin } from "#router/http";
import type { ReadSpec } from "#router/routing";
import type { Clock, Random } from "#runtime";
import { type ClientContext, clientCommands } from "./client-commands.ts";
import { ClientState, type Door } from "./client-state.ts";
import {
  type Arguments,
  type Asker,
  allKeys,
  type CommandFacts,
  type KeyWork,
  noKeys,
  noValue,
} from "./command.ts";
import type { Command } from "./command-reader.ts";
import type { Cursors } from "./cursors.ts";
import { databaseCommands } from "./database-commands.ts";
import { type DatabaseRouter, databasesCount, keyspaceOf } from "./databases.ts";
import { refusalOf } from "./errors.ts";
import { keyCommands } from "./key-commands.ts";
import { integerIn } from "./numbers.ts";
import { replyOf, ShardWork, type ShardWorkOptions } from "./pipeline.ts";
import { ok, type Reply, ReplyError } from "./reply.ts";
import { wrongArity } from "./string-commands.ts";
import { Transaction } from "./transaction.ts";

/** What all sessions share. */
export interface SessionOptions
  extends Pick<ClientContext, "version">,
    Pick<ShardWorkOptions, "databases" | "limits" | "unread"> {
  readonly router: DatabaseRouter;
  readonly door: Door;
  readonly clusterVersion: () => number;
  readonly cursors: Cursors;
  readonly random: Random;
  readonly clock: Clock;
}

const sessionFacts = {
  SELECT: facts(2),
  READONLY: facts(1),
  READWRITE: facts(1),
  MULTI: facts(1),
  EXEC: facts(1),
  DISCARD: facts(1),
  WATCH: { ...facts(-2), keys: allKeys },
  UNWATCH: facts(1),
  RESET: facts(1),
  QUIT: facts(-1),
} as const;
type SessionCommand = keyof typeof sessionFacts;
/** What is under way was asked for under the old state. */
const settling: readonly string[] = ["SELECT", "READONLY", "READWRITE", "RESET"] satisfies SessionCommand[];

export const allCommands: ReadonlyMap<string, CommandFacts> = new Map<string, CommandFacts>([
  ...Object.entries(keyCommands),
  ...Object.entries(databaseCommands),
  ...Object.entries(clientCommands),
  ...Object.entries(sessionFacts),
]);

/**
 * One client's commands. They go to the shards as they come (`ShardWork`); what concerns a whole database, or changes what
 * commands mean, waits for all before it.
 */
export class Session {
  /** No command follows. */
  hasQuit = false;
  isClosed = false;
  readonly #options: SessionOptions;
  #client: ClientState;
  readonly #work: ShardWork;
  #transaction = new Transaction();
  /** Commands that are not answered. */
  #open = 0;
  /** One of them is about all keys of a database. */
  #isOnDatabase = false;

  constructor(id: number, options: SessionOptions) {
    this.#options = options;
    this.#client = new ClientState(id, options.door);
    const { databases, limits, unread, clock } = options;
    const choice = () => ({ database: this.#client.database, freshness: this.#freshness });
    this.#work = new ShardWork({ databases, limits, unread, clock, choice });
  }

  readonly #wallMs = (): number => Math.floor(this.#options.clock.wallMicros() / 1000);

  get client(): ClientState {
    return this.#client;
  }

  /** What a transaction that is not complete holds in memory. */
  get queuedBytes(): number {
    return this.#transaction.bytes;
  }

  /** Whether it can begin now: some commands wait for all before them, and those behind wait for some. */
  mayBegin({ args: [first] }: Command): boolean {
    if (this.#open === 0) return true;
    if (this.#isOnDatabase || this.#work.isReadWindowFull) return false;
    const name = nameOf(first);
    return !settling.includes(name) && (this.#transaction.isOpen || !(name in databaseCommands));
  }

  /** @param asker - answered once, also before it returns; what was taken on its way begins with `go` */
  serve(command: Command, asker: Asker): void {
    this.#open += 1;
    const answer = (reply: Reply): void => {
      this.#open -= 1;
      if (this.#open === 0) this.#isOnDatabase = false;
      asker.answer(reply);
    };
    try {
      this.#serve(command, { answer, gather: asker.gather, isBlocking: asker.isBlocking });
    } catch (error) {
      const refusal = refusalOf(error);
      // What was to be queued is missing.
      if (this.#transaction.isOpen && !direct.includes(nameOf(command.args[0]))) this.#transaction.break();
      answer(refusal);
    }
  }

  /** @param mayRead - the client takes what is read for it */
  go(mayRead: boolean): void {
    this.#work.go(mayRead);
  }

  /** @throws ReplyError, Problem */
  #serve({ args, bytes, isTooLarge }: Command, asker: Asker): void {
    const name = nameOf(args[0]);
    const known = allCommands.get(name);
    if (known === undefined) throw unknownCommand(args);
    if (isTooLarge) throw new ReplyError("ERR the command is too long: see max_value_bytes");
    if (known.arity < 0 ? args.length < -known.arity : args.length !== known.arity)
      throw wrongArity(name.toLowerCase());
    const isOpen = name === "QUIT" || name === "RESET" || clientCommands[name]?.isOpen === true;
    if (!isOpen) this.#grant();
    if (this.#transaction.isOpen && !direct.includes(name)) asker.answer(this.#queue(name, args, bytes));
    else if (isSessionCommand(name)) this.#serveSession(name, args, asker);
    else if (name in databaseCommands) this.#serveDatabase(name, args, asker);
    else if (name in clientCommands) asker.answer(this.#answerTo(name, args));
    else {
      const work = this.#workOf(name, args);
      this.#check(work);
      this.#work.add(work, asker);
    }
  }

  #serveDatabase(name: string, args: Arguments, { answer, gather }: Asker): void {
    const { router, cursors, random } = this.#options;
    const grant = this.#grant();
    const { database } = this.#client;
    const isClosed = (): boolean => this.isClosed;
    const freshness = this.#freshness;
    const context = { router, cursors, random, database, grant, freshness, isClosed, gather };
    this.#isOnDatabase = true;
    databaseCommands[name]?.run(args, context, answer);
  }

  /** @throws ReplyError */
  #answerTo(name: string, args: Arguments): Reply {
    const { door, version } = this.#options;
    const isLocked = door.rules !== undefined;
    const context = { client: this.#client, isLocked, version, commands: allCommands };
    return clientCommands[name]?.answer(args, context) ?? null;
  }

  /** @throws ReplyError */
  #workOf(name: string, args: Arguments): KeyWork {
    const valueBytesMax = this.#options.limits().maxValueBytes;
    const context = { name: name.toLowerCase(), valueBytesMax, wallMs: this.#wallMs };
    const work = keyCommands[name]?.work(args, context);
    return work ?? { steps: [], reply: () => (name === "UNWATCH" ? ok : this.#answerTo(name, args)) };
  }

  /** @throws ReplyError, Problem */
  #check({ steps }: Pick<KeyWork, "steps">): void {
    const grant = grantWithin(this.#grant(), keyspaceOf(this.#client.database));
    const { maxValueBytes } = this.#options.limits();
    for (const step of steps) {
      checkKey(step.key);
      authorise(grant, step.kind === "get" || step.kind === "mark" ? "read" : "write", step.key);
      if ("value" in step && step.value.length > maxValueBytes)
        throw new ReplyError(`ERR string exceeds maximum allowed size (max_value_bytes: ${maxValueBytes})`);
    }
  }

  /** @throws ReplyError: it has given no token */
  #grant(): Grant {
    const { grant } = this.#client;
    if (grant === undefined) throw new ReplyError("NOAUTH Authentication required.");
    return grant;
  }

  /** What a client watches it must not see older than it is: it would change what it has not seen. */
  get #freshness(): ReadSpec {
    const isStale = this.#client.readsStale && !this.#transaction.isWatching;
    return { consistency: isStale ? "stale" : "linearizable" };
  }

  // ---- What changes the session itself

  /** @throws ReplyError, Problem */
  #serveSession(name: SessionCommand, args: Arguments, asker: Asker): void {
    const transaction = this.#transaction;
    switch (name) {
      case "MULTI":
        if (transaction.isOpen) throw new ReplyError("ERR MULTI calls can not be nested");
        transaction.isOpen = true;
        break;
      case "EXEC":
        this.#exec(asker);
        return;
      case "DISCARD":
        if (!transaction.isOpen) throw new ReplyError("ERR DISCARD without MULTI");
        this.#transaction = new Transaction();
        break;
      case "WATCH":
        this.#watch(args, asker);
        return;
      case "UNWATCH":
        transaction.unwatch();
        break;
      case "SELECT":
        this.#select(args);
        break;
      case "READONLY":
      case "READWRITE":
        this.#client.readsStale = name === "READONLY";
        break;
      case "RESET":
        this.#transaction = new Transaction();
        this.#client = new ClientState(this.#client.id, this.#options.door);
        asker.answer("RESET");
        return;
      default:
        this.hasQuit = true;
    }
    asker.answer(ok);
  }

  /** @throws ReplyError */
  #select([, database = noValue]: Arguments): void {
    const number = integerIn(database);
    if (number < 0 || number >= databasesCount) throw new ReplyError("ERR DB index is out of range");
    if (this.#transaction.isWatching && number !== this.#client.database)
      throw new ReplyError("ERR SELECT after WATCH is not supported: its keys must share a shard");
    this.#client.database = number;
  }

  /** @throws ReplyError, Problem */
  #watch([, ...keys]: Arguments, asker: Asker): void {
    const transaction = this.#transaction;
    if (transaction.isOpen) throw new ReplyError("ERR WATCH inside MULTI is not allowed");
    // Until every node knows marks (R11), the key's revision is all that can be compared.
    const kind = this.#options.clusterVersion() >= marksSince ? "mark" : "get";
    const steps = keys.map((key) => ({ kind, key }) as const);
    this.#check({ steps });
    const reply = transaction.watch(keys);
    this.#work.add({ steps, reply }, asker);
  }

  /** @throws ReplyError, Problem */
  #queue(name: string, args: Arguments, bytes: number): Reply {
    const isChange = isSessionCommand(name) && name !== "UNWATCH";
    if (isChange || name in databaseCommands || clientCommands[name]?.isOpen === true)
      throw new ReplyError("ERR Command not allowed inside a transaction");
    // What it came in may be much longer than it is.
    const work = this.#lateWorkOf(
      name,
      args.map((argument) => Buffer.from(argument)),
    );
    this.#check(work);
    this.#transaction.queue(work, bytes);
    return "QUEUED";
  }

  /** As in Redis, wrong arguments are told when the transaction is carried out, and stop nothing else. */
  #lateWorkOf(name: string, args: Arguments): KeyWork {
    try {
      return this.#workOf(name, args);
    } catch (error) {
      const refusal = refusalOf(error);
      return { steps: [], reply: () => refusal };
    }
  }

  /** @throws ReplyError */
  #exec({ answer }: Asker): void {
    const transaction = this.#transaction;
    if (!transaction.isOpen) throw new ReplyError("ERR EXEC without MULTI");
    this.#transaction = new Transaction();
    transaction.check();
    const { works, keys } = transaction;
    if (keys.length === 0) answer(works.map((work) => replyOf(work, [])));
    else this.#work.transact(works, { keys, guards: () => transaction.guards }, answer);
  }
}

/** Inside a transaction these are not queued. */
const direct: readonly string[] = [
  "MULTI",
  "EXEC",
  "DISCARD",
  "WATCH",
  "RESET",
  "QUIT",
] satisfies SessionCommand[];

function facts(arity: number): CommandFacts {
  return { arity, flags: ["fast", "loading", "stale"], keys: noKeys };
}

function isSessionCommand(name: string): name is SessionCommand {
  return Object.hasOwn(sessionFacts, name);
}

export function nameOf(argument: Uint8Array | undefined): string {
  return argument === undefined || argument.length > 128 ? "" : latin1Of(argument).toUpperCase();
}

function unknownCommand([name = noValue, ...args]: Arguments): ReplyError {
  const shown = args.slice(0, 8).map((argument) => `'${argument.subarray(0, 64)}' `);
  const text = `ERR unknown command '${name.subarray(0, 128)}', with args beginning with: ${shown.join("")}`;
  return new ReplyError(text);
}
