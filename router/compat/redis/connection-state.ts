import { txnOpsMax } from "#proto";
import {
  type Authenticator,
  authorise,
  checkKey,
  type Permissions,
  permissionsWithin,
  plainAddress,
  type SlowLog,
} from "#router/http";
import type { Account, AccountedRequest, ReadSpec, Work } from "#router/routing";
import type { Clock, Random } from "#runtime";
import { type ClientContext, checkArity, clientCommands } from "./client-commands.ts";
import { ClientState } from "./client-state.ts";
import {
  type Arguments,
  allKeys,
  type CommandSpec,
  checkValueSize,
  type KeyWork,
  nameOf,
  noKeys,
  noValue,
  type Responder,
} from "./command.ts";
import type { Command } from "./command-reader.ts";
import type { Cursors } from "./cursors.ts";
import { databaseCommands } from "./database-commands.ts";
import {
  type DatabaseRouter,
  type DatabaseServices,
  databasesCount,
  keyspaceOf,
  timeoutMs,
} from "./databases.ts";
import { errorOf, noAuthText, rejectionOf, replyOf } from "./errors.ts";
import { keyCommands } from "./key-commands.ts";
import { integerIn } from "./numbers.ts";
import { Pipeline, type PipelineOptions } from "./pipeline.ts";
import { bytesOf, ok, type Reply, ReplyError } from "./reply.ts";
import { bytesOfText, type Step } from "./scripts/batch.ts";
import { type Caller, declaredKeys, type Scripts, scriptCommands } from "./scripts/scripts.ts";
import { type QueuedCommand, Transaction } from "./transaction.ts";

/** Dependencies that all connections share. */
export interface ConnectionOptions
  extends Pick<ClientContext, "version">,
    Pick<PipelineOptions, "databases" | "largeCommands" | "limits" | "unread"> {
  readonly router: DatabaseRouter;
  readonly services: DatabaseServices;
  readonly tokens: Authenticator;
  readonly cursors: Cursors;
  /** Absent if scripts are turned off. */
  readonly scripts?: Scripts | undefined;
  readonly random: Random;
  readonly clock: Clock;
  readonly slowLog?: SlowLog | undefined;
}

interface ClientSocket {
  readonly destroyed: boolean;
  readonly remoteAddress?: string | undefined;
}

const stateCommands = {
  SELECT: stateCommand(2),
  READONLY: stateCommand(1),
  READWRITE: stateCommand(1),
  MULTI: stateCommand(1),
  EXEC: stateCommand(1),
  DISCARD: stateCommand(1),
  WATCH: { ...stateCommand(-2), keys: allKeys },
  UNWATCH: stateCommand(1),
  RESET: stateCommand(1),
  QUIT: stateCommand(-1),
} as const;
type StateCommand = keyof typeof stateCommands;
/** These commands change state that commands in flight depend on, so they wait for those to finish. */
const barrierCommands: readonly string[] = [
  "SELECT",
  "READONLY",
  "READWRITE",
  "RESET",
  "AUTH",
  "HELLO",
] satisfies (StateCommand | "AUTH" | "HELLO")[];

export const allCommands: ReadonlyMap<string, CommandSpec> = new Map<string, CommandSpec>([
  ...Object.entries(keyCommands),
  ...Object.entries(databaseCommands),
  ...Object.entries(clientCommands),
  ...Object.entries(stateCommands),
  ...Object.entries(scriptCommands),
]);

/** What each command on keys or on a database costs, for the sharing of an overloaded process. */
const workOfCommand = new Map<string, Work>([
  ...Object.entries(keyCommands).map(([name, { flags }]): [string, Work] => [
    name,
    flags.includes("write") ? "write" : "read",
  ]),
  ...Object.keys(databaseCommands).map((name): [string, Work] => [name, "range"]),
]);
const tooLong = new ReplyError(
  "ERR the command is too long: divide a command on several keys; a value is limited to max_value_bytes",
);
const patienceMs = (): number => timeoutMs;

/**
 * Dispatches the commands of one client. Key commands run in order through the `Pipeline`. A command on an
 * entire database, or one that changes the connection's settings, waits for all earlier commands.
 */
export class RedisConnectionState {
  /** The client has sent `QUIT`. */
  hasQuit = false;
  readonly #socket: ClientSocket;
  readonly #options: ConnectionOptions;
  #client: ClientState;
  readonly #pipeline: Pipeline;
  /** Created on first use, because most clients never send `WATCH` or `MULTI`. */
  #transaction: Transaction | undefined;
  /** Number of commands in flight. */
  #inFlight = 0;
  /** A command on an entire database is in flight. */
  #isExclusive = false;
  /** The last command waits for its account, or for other processes. Later ones must not overtake it. */
  #isWaiting = false;
  /** The account of the data command that was started last. */
  #account: Account | undefined;
  readonly #reader: { resume(): void } | undefined;

  /** @param reader - is resumed when a command has stopped waiting, and calls `dispatch` */
  constructor(id: number, socket: ClientSocket, options: ConnectionOptions, reader?: { resume(): void }) {
    this.#reader = reader;
    this.#socket = socket;
    this.#options = options;
    this.#client = new ClientState(id, options.tokens);
    const { databases, largeCommands, limits, unread, clock } = options;
    const choice = () => ({
      database: this.#client.database,
      freshness: this.#freshness,
      attribution: this.#client.permissions?.attribution,
      isAuthenticated: this.#client.permissions !== undefined,
    });
    this.#pipeline = new Pipeline({ databases, largeCommands, limits, unread, clock, choice });
  }

  readonly #wallMs = (): number => Math.floor(this.#options.clock.wallMicros() / 1000);

  get client(): ClientState {
    return this.#client;
  }

  /** Memory held by the pending transaction. */
  get queuedBytes(): number {
    return this.#transaction?.bytes ?? 0;
  }

  get #isInMulti(): boolean {
    return this.#transaction?.isOpen === true;
  }

  /** Whether no command may start now, so that parsing the next one would only take memory (R41). */
  get isBlocked(): boolean {
    return this.#inFlight > 0 && (this.#isExclusive || this.#isWaiting || this.#pipeline.isReadWindowFull);
  }

  /** Whether the command may start now, unless `isBlocked`. Some commands wait for all earlier ones. */
  mayStart({ args }: Command): boolean {
    if (this.#inFlight === 0) return true;
    const name = nameOf(args[0]);
    if (barrierCommands.includes(name)) return false;
    if (this.#isInMulti) return name !== "EXEC" || this.#transaction?.hasScripts !== true;
    return !(name in databaseCommands);
  }

  /**
   * Accepts a command. Its shard requests are sent by the next `dispatch`.
   * @param responder - receives exactly one reply, possibly before this method returns
   */
  serve(command: Command, responder: Responder): void {
    this.#inFlight += 1;
    const { clock, slowLog } = this.#options;
    const name = nameOf(command.args[0]);
    // A whole number needs no allocation in the closure.
    const startMs = Math.floor(clock.nowMs());
    const respond = (reply: Reply): void => {
      if (slowLog !== undefined && clock.nowMs() - startMs >= slowLog.thresholdMs)
        logSlow(slowLog, startMs, name, reply, this.#client.permissions);
      this.#inFlight -= 1;
      if (this.#inFlight === 0) this.#isExclusive = false;
      responder.respond(reply);
    };
    try {
      this.#admit(name, command);
    } catch (error) {
      respond(this.#reject(name, rejectionOf(error), false));
      return;
    }
    if (this.#usesData(name)) this.#serveAccounted(name, command, startMs, responder, respond);
    else this.#run(name, command, responder, respond);
  }

  /** A queued command is accounted by its `EXEC`, so that a transaction of any size passes as a whole. */
  #usesData(name: string): boolean {
    if (this.#isInMulti) return name === "EXEC";
    return name in keyCommands || name in databaseCommands || name in scriptCommands || name === "WATCH";
  }

  /** The admission and completion points of Redis. */
  #serveAccounted(
    name: string,
    command: Command,
    startMs: number,
    responder: Responder,
    respond: Responder["respond"],
  ): void {
    const account = this.#options.services.accounts.of(this.#permissions().principal);
    let isDeferred = false;
    const request: AccountedRequest = {
      isRenewal: false,
      address: this.#socket.remoteAddress,
      work: command.args.length > txnOpsMax ? "range" : (workOfCommand.get(name) ?? "operations"),
      job: undefined,
      patienceMs,
      start: () => {
        this.#isWaiting = false;
        this.#account = account;
        const beginWait = (): boolean => {
          request.job?.leaveWindow();
          return true;
        };
        this.#run(name, command, { ...responder, requester: { beginWait } }, (reply) => {
          account.sent(bytesOf(reply));
          account.complete(request, !(reply instanceof ReplyError));
          respond(reply);
        });
        if (isDeferred) this.#resume();
      },
      reject: (failure) => {
        this.#isWaiting = false;
        if (name === "WATCH") {
          this.#transaction ??= new Transaction();
          this.#transaction.missWatch();
        }
        respond(this.#reject(name, errorOf(failure), false));
      },
    };
    this.#isWaiting = true;
    account.admit(request, command.bytes + (name === "EXEC" ? this.queuedBytes : 0), startMs);
    isDeferred = true;
  }

  #resume(): void {
    if (this.#reader === undefined) this.dispatch(true);
    else this.#reader.resume();
  }

  #run(
    name: string,
    command: Command,
    { reserve, isBlocking, requester }: Responder,
    respond: Responder["respond"],
  ): void {
    try {
      this.#serve(name, command, { respond, reserve, isBlocking, requester });
    } catch (error) {
      respond(this.#reject(name, rejectionOf(error), true));
    }
  }

  #countOperations(count: number): void {
    if (count > 1) this.#account?.addOperations(count - 1);
  }

  /** @param mayRead - false while the client is not consuming its replies */
  dispatch(mayRead: boolean): void {
    this.#pipeline.dispatch(mayRead);
  }

  /**
   * The checks that precede both queueing and execution.
   * @throws ReplyError
   */
  #admit(name: string, { args, isTooLarge }: Command): void {
    const known = allCommands.get(name);
    if (known === undefined) throw unknownCommand(args);
    if (isTooLarge) throw tooLong;
    checkArity(name, known, args);
    const allowsAnonymous =
      name === "QUIT" || name === "RESET" || clientCommands[name]?.allowsAnonymous === true;
    if (!allowsAnonymous) this.#permissions();
  }

  /**
   * As in Redis, a command that was not admitted or not queued makes `EXEC` abort, so that no transaction
   * runs without a part that the client meant it to have. An `EXEC` that was not admitted ends the
   * transaction and its watches.
   * @returns the reply
   */
  #reject(name: string, rejection: ReplyError, isAdmitted: boolean): ReplyError {
    if (name === "EXEC" && !isAdmitted) {
      this.#transaction = undefined;
      const why = rejection.message.replace(/^ERR /, "");
      return new ReplyError(`EXECABORT Transaction discarded because of: ${why}`);
    }
    if (this.#isInMulti && !(isAdmitted && unqueuedCommands.includes(name))) this.#transaction?.break();
    return rejection;
  }

  /** @throws ReplyError, Problem */
  #serve(name: string, command: Command, responder: Responder): void {
    const { args, bytes } = command;
    if (name in scriptCommands) this.#lookUpScripts(name, command, responder);
    else if (this.#isInMulti && !unqueuedCommands.includes(name))
      responder.respond(this.#queue(name, args, bytes));
    else if (isStateCommand(name)) this.#serveState(name, args, responder);
    else if (name in databaseCommands) this.#serveDatabase(name, args, responder);
    else if (name in clientCommands) responder.respond(this.#replyTo(name, args));
    else {
      const work = this.#workOf(name, args);
      this.#check(work);
      this.#countOperations(work.ops.length);
      this.#pipeline.add(work, responder);
    }
  }

  /** @throws ReplyError */
  #lookUpScripts(name: string, command: Command, responder: Responder): void {
    const owner = this.#permissions().principal.name;
    const lookup = this.#scripts().lookupFor(name, command.args, owner, this.#isInMulti);
    if (lookup === undefined) return this.#serveScript(name, command, responder);
    this.#isWaiting = true;
    lookup((work) => {
      this.#isWaiting = false;
      try {
        this.#serveScript(name, command, responder, work);
      } catch (error) {
        responder.respond(this.#reject(name, rejectionOf(error), true));
      }
      this.#resume();
    });
  }

  /**
   * @param work - the result of the command's lookup
   * @throws ReplyError
   */
  #serveScript(name: string, { args, bytes }: Command, responder: Responder, work?: KeyWork): void {
    if (this.#isInMulti) return responder.respond(this.#queue(name, args, bytes, work));
    const scripts = this.#scripts();
    const step = work ?? scripts.parse(name, args, this.#permissions());
    if ("ops" in step) return responder.respond(step.reply([]));
    const keys = declaredKeys(step).map(bytesOfText);
    const caller = this.#callerOf(responder);
    this.#countOperations(keys.length);
    this.#pipeline.addScript(keys, caller.permissions, {
      run: (sharedKeys, done) => scripts.run(caller, step, sharedKeys, done),
      respond: responder.respond,
    });
  }

  /** @throws ReplyError */
  #scripts(): Scripts {
    const { scripts } = this.#options;
    if (scripts === undefined)
      throw new ReplyError("ERR scripts are turned off on this server: see --redis-scripts");
    return scripts;
  }

  #callerOf({ reserve }: Responder): Caller {
    const client = this.#client;
    const isAuthenticated = (): boolean => client.permissions !== undefined;
    return { database: client.database, permissions: this.#permissions(), isAuthenticated, reserve };
  }

  #serveDatabase(name: string, args: Arguments, { respond, reserve }: Responder): void {
    const context = {
      ...this.#options,
      database: this.#client.database,
      address: this.#socket.remoteAddress,
      permissions: this.#permissions(),
      freshness: this.#freshness,
      isClosed: () => this.#socket.destroyed,
      reserve,
    };
    this.#isExclusive = true;
    databaseCommands[name]?.run(args, context, respond);
  }

  /** @throws ReplyError */
  #replyTo(name: string, args: Arguments): Reply {
    const { tokens, version, clock } = this.#options;
    const requiresAuth = tokens.requiresToken;
    const onRejected = (): void =>
      this.#options.services.audit.rejectCredentials("redis", plainAddress(this.#socket.remoteAddress), true);
    const context = { client: this.#client, onRejected, requiresAuth, version, clock, commands: allCommands };
    return clientCommands[name]?.reply(args, context) ?? null;
  }

  /** @throws ReplyError */
  #workOf(name: string, args: Arguments): KeyWork {
    const valueBytesMax = this.#options.limits().maxValueBytes;
    const context = { name: name.toLowerCase(), valueBytesMax, wallMs: this.#wallMs };
    const work = keyCommands[name]?.work(args, context);
    return work ?? { ops: [], reply: () => (name === "UNWATCH" ? ok : this.#replyTo(name, args)) };
  }

  /** @throws ReplyError, Problem */
  #check({ ops }: Pick<KeyWork, "ops">): void {
    const permissions = permissionsWithin(this.#permissions(), keyspaceOf(this.#client.database));
    const { maxValueBytes } = this.#options.limits();
    for (const op of ops) {
      checkKey(op.key);
      authorise(permissions, op.kind === "get" || op.kind === "mark" ? "read" : "write", op.key);
      checkValueSize(op, maxValueBytes);
    }
  }

  /** @throws ReplyError if the client has not authenticated */
  #permissions(): Permissions {
    const { permissions } = this.#client;
    if (permissions === undefined) throw new ReplyError(noAuthText);
    return permissions;
  }

  /** Reads are linearizable during a `WATCH`, or the client could overwrite a change it never saw. */
  get #freshness(): ReadSpec {
    const isStale = this.#client.readsStale && this.#transaction?.isWatching !== true;
    return { consistency: isStale ? "stale" : "linearizable" };
  }

  // ---- Commands that change the connection's state

  /** @throws ReplyError, Problem */
  #serveState(name: StateCommand, args: Arguments, responder: Responder): void {
    switch (name) {
      case "MULTI":
        if (this.#isInMulti) throw new ReplyError("ERR MULTI calls can not be nested");
        this.#transaction ??= new Transaction();
        this.#transaction.isOpen = true;
        break;
      case "EXEC":
        this.#exec(responder);
        return;
      case "DISCARD":
        if (!this.#isInMulti) throw new ReplyError("ERR DISCARD without MULTI");
        this.#transaction = undefined;
        break;
      case "WATCH":
        this.#watch(args, responder);
        return;
      case "UNWATCH":
        this.#transaction?.unwatch();
        break;
      case "SELECT":
        this.#select(args);
        break;
      case "READONLY":
      case "READWRITE":
        this.#client.readsStale = name === "READONLY";
        break;
      case "RESET":
        this.#transaction = undefined;
        this.#client = new ClientState(this.#client.id, this.#options.tokens);
        responder.respond("RESET");
        return;
      default:
        this.hasQuit = true;
    }
    responder.respond(ok);
  }

  /** @throws ReplyError */
  #select([, database = noValue]: Arguments): void {
    const number = integerIn(database);
    if (number < 0 || number >= databasesCount) throw new ReplyError("ERR DB index is out of range");
    if (this.#transaction?.isWatching === true && number !== this.#client.database)
      throw new ReplyError("ERR SELECT after WATCH is not supported: a transaction has one database");
    this.#client.database = number;
  }

  /** @throws ReplyError, Problem */
  #watch([, ...keys]: Arguments, responder: Responder): void {
    if (this.#isInMulti) throw new ReplyError("ERR WATCH inside MULTI is not allowed");
    const ops = keys.map((key) => ({ kind: "mark", key }) as const);
    this.#check({ ops });
    this.#countOperations(ops.length);
    this.#transaction ??= new Transaction();
    const reply = this.#transaction.watch(keys);
    this.#pipeline.addWatch({ ops, reply }, responder);
  }

  /** @throws ReplyError, Problem */
  #queue(name: string, args: Arguments, bytes: number, work?: KeyWork): Reply {
    const isChange = isStateCommand(name) && name !== "UNWATCH";
    // The conditions of MSETNX would be those of the whole transaction.
    if (
      isChange ||
      name === "MSETNX" ||
      name in databaseCommands ||
      clientCommands[name]?.allowsAnonymous === true
    )
      throw new ReplyError("ERR Command not allowed inside a transaction");
    // Copy the arguments, because they are views that would keep a much larger chunk alive.
    const copies = args.map((argument) => Buffer.from(argument));
    const command = work === undefined ? this.#queuedCommandOf(name, copies) : { work, args: copies };
    if ("work" in command) this.#check(command.work);
    // `EVALSHA` holds a script that it has not sent.
    this.#transaction?.queue(
      command,
      bytes + (name.startsWith("EVALSHA") && "source" in command ? command.source.length : 0),
    );
    return "QUEUED";
  }

  /** As in Redis, invalid arguments are reported by `EXEC` and do not affect the other commands. */
  #queuedCommandOf(name: string, args: Arguments): QueuedCommand {
    const scripts = name in scriptCommands ? this.#scripts() : undefined;
    try {
      const parsed: Step | KeyWork =
        scripts?.parse(name, args, this.#permissions()) ?? this.#workOf(name, args);
      return "ops" in parsed ? { work: parsed, args } : parsed;
    } catch (error) {
      const rejection = rejectionOf(error);
      return { work: { ops: [], reply: () => rejection }, args };
    }
  }

  /** @throws ReplyError */
  #exec(responder: Responder): void {
    const { respond } = responder;
    const transaction = this.#transaction;
    if (transaction?.isOpen !== true) throw new ReplyError("ERR EXEC without MULTI");
    this.#transaction = undefined;
    transaction.check();
    const { works, keys } = transaction;
    this.#countOperations(keys.length);
    if (transaction.hasScripts) {
      this.#isExclusive = true;
      this.#scripts().exec(this.#callerOf(responder), transaction, respond);
    } else if (keys.length === 0) respond(works.map((work) => replyOf(work, [])));
    else this.#pipeline.transact(works, () => transaction.conditions, respond);
  }
}

/** These commands execute immediately inside a transaction instead of being queued. */
const unqueuedCommands: readonly string[] = [
  "MULTI",
  "EXEC",
  "DISCARD",
  "WATCH",
  "RESET",
  "QUIT",
] satisfies StateCommand[];

function stateCommand(arity: number): CommandSpec {
  return { arity, flags: ["fast", "loading", "stale"], keys: noKeys };
}

function isStateCommand(name: string): name is StateCommand {
  return Object.hasOwn(stateCommands, name);
}

/** Logs no argument, and only an error's first word: both may contain keys, values or passwords. */
function logSlow(
  slowLog: SlowLog,
  startMs: number,
  name: string,
  reply: Reply,
  permissions: Permissions | undefined,
): void {
  slowLog.add(startMs, () => ({
    by: permissions?.principal.name,
    resource: "redis",
    command: allCommands.has(name) ? name : "unknown",
    code: reply instanceof ReplyError ? reply.message.split(" ", 1)[0] : undefined,
  }));
}

function unknownCommand([name = noValue, ...args]: Arguments): ReplyError {
  if (["FCALL", "FCALL_RO"].includes(nameOf(name)))
    return new ReplyError(`ERR unknown command '${name}': use EVAL or EVALSHA`);
  const shown = args.slice(0, 8).map((argument) => `'${argument.subarray(0, 64)}' `);
  const text = `ERR unknown command '${name.subarray(0, 128)}', with args beginning with: ${shown.join("")}`;
  return new ReplyError(text);
}
