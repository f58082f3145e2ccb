/** The commands `EVAL`, `EVALSHA`, their read-only forms, and `SCRIPT` (ADR 117). @module */
import { createHash } from "node:crypto";
import { latin1Of, type TxnCompare } from "#proto";
import type { Permissions } from "#router/http";
import { type CachePeersApi, SharedCache } from "#router/routing";
import { type Arguments, type CommandSpec, type KeyWork, nameOf, noKeys, noValue } from "../command.ts";
import type { Databases } from "../databases.ts";
import { replyOf } from "../errors.ts";
import { integerIn } from "../numbers.ts";
import { nullArray, ok, type Reply, ReplyError } from "../reply.ts";
import type { Transaction } from "../transaction.ts";
import { compileErrorPrefix, type PlainReply, type Script, type Step, scriptLimits } from "./batch.ts";
import { replyOfPlain } from "./plain-reply.ts";
import { type Job, type JobOutcome, type QueueOptions, ScriptQueue } from "./queue.ts";

const cacheLimits = { entriesMax: 4_096, bytesMax: 16_777_216 } as const;

export const scriptCommands: Readonly<Record<string, CommandSpec>> = {
  EVAL: { arity: -3, flags: ["write"], keys: noKeys },
  EVALSHA: { arity: -3, flags: ["write"], keys: noKeys },
  EVAL_RO: { arity: -3, flags: ["readonly"], keys: noKeys },
  EVALSHA_RO: { arity: -3, flags: ["readonly"], keys: noKeys },
  SCRIPT: {
    arity: -2,
    flags: ["fast"],
    keys: noKeys,
    subcommands: { LOAD: 3, EXISTS: -3, FLUSH: -2, KILL: 2 },
  },
};

export interface ScriptsOptions extends QueueOptions {
  readonly databases: Databases;
  readonly cachePeers: CachePeersApi;
}

/** Consults the other processes. `done` receives the work of the command, unless `parse` is to find that. */
export type Lookup = (done: (work?: KeyWork) => void) => void;

/** The connection that runs a job. */
export interface Caller extends Pick<Job, "isAuthenticated" | "reserve"> {
  readonly database: number;
  readonly permissions: Permissions;
}

interface Call {
  readonly steps: readonly Step[];
  readonly keys: readonly string[];
  readonly sharedKeys?: readonly string[];
  readonly watched?: readonly TxnCompare[];
}

/** The scripts of all connections of one process. */
export class Scripts {
  readonly #options: ScriptsOptions;
  /** The sources, by their SHA-1. */
  readonly #cache: SharedCache;
  /** The queues that have jobs, by database and keys. */
  readonly #queues = new WeakMap<Permissions, Map<string, ScriptQueue>>();

  constructor(options: ScriptsOptions) {
    this.#options = options;
    this.#cache = new SharedCache("redis-scripts", cacheLimits, options.cachePeers);
  }

  /**
   * What must precede one of `scriptCommands`, so that all processes behave as one server (R135).
   * @param isQueued - the command is part of a `MULTI`, and must have no effect before `EXEC`
   * @throws ReplyError
   */
  lookupFor(name: string, args: Arguments, owner: string, isQueued: boolean): Lookup | undefined {
    if (name === "EVALSHA" || name === "EVALSHA_RO") {
      const sha = shaIn(args[1]);
      if (sha === "" || this.#cache.get(owner, sha) !== undefined) return undefined;
      return (done) => this.#cache.load(owner, sha, () => done());
    }
    const subcommand = name === "SCRIPT" ? nameOf(args[1]) : "";
    if (subcommand === "EXISTS") return this.#lookupOfExists(owner, args.slice(2).map(shaIn));
    if (subcommand !== "FLUSH" || isQueued) return undefined;
    checkFlushOptions(args.slice(2));
    return (done) => this.#cache.clear(owner, () => done(replying(() => ok)));
  }

  /** @throws ReplyError */
  #lookupOfExists(owner: string, shas: readonly string[]): Lookup | undefined {
    if (shas.length > cacheLimits.entriesMax)
      throw new ReplyError(`ERR SCRIPT EXISTS is limited to ${cacheLimits.entriesMax} scripts`);
    const missing = new Set(shas.filter((sha) => sha !== "" && this.#cache.get(owner, sha) === undefined));
    if (missing.size === 0) return undefined;
    return (done) =>
      this.#cache.findElsewhere(owner, missing, (found) => done(this.#exists(owner, shas, found)));
  }

  #exists(owner: string, shas: readonly string[], elsewhere?: ReadonlySet<string>): KeyWork {
    const exists = (sha: string): boolean =>
      elsewhere?.has(sha) === true || this.#cache.get(owner, sha) !== undefined;
    return replying(() => shas.map((sha) => Number(exists(sha))));
  }

  /**
   * Parses one of `scriptCommands`. A script enters the cache at once, so that the next command of a pipeline
   * finds it.
   * @returns the work of a command that needs no evaluation
   * @throws ReplyError
   */
  parse(name: string, args: Arguments, { principal: { name: owner } }: Permissions): Step | KeyWork {
    if (name === "SCRIPT") return this.#parseSubcommand(args, owner);
    const [, text = noValue, count = noValue, ...rest] = args;
    const keyCount = integerIn(count);
    if (keyCount < 0) throw new ReplyError("ERR Number of keys can't be negative");
    if (keyCount > rest.length)
      throw new ReplyError("ERR Number of keys can't be greater than number of args");
    if (keyCount > scriptLimits.keysMax) throw tooManyKeys();
    if (rest.reduce((sum, { length }) => sum + length + 4, 0) > scriptLimits.argumentBytesMax)
      throw new ReplyError(
        `ERR the arguments of a script are limited to ${scriptLimits.argumentBytesMax} bytes`,
      );
    const script = name.startsWith("EVALSHA") ? this.#find(owner, shaIn(text)) : this.#add(owner, text);
    if (script === undefined) throw new ReplyError("NOSCRIPT No matching script. Please use EVAL.");
    const words = rest.map((word) => latin1Of(word));
    const isReadOnly = name.endsWith("_RO");
    return {
      kind: "script",
      ...script,
      keys: words.slice(0, keyCount),
      args: words.slice(keyCount),
      isReadOnly,
    };
  }

  /** @param sharedKeys - the keys of its queue, which include its own. One queue keeps the order of calls. */
  run(caller: Caller, step: Step, sharedKeys: readonly string[], done: (reply: Reply) => void): void {
    this.#run(caller, { steps: [step], keys: declaredKeys(step), sharedKeys }, (replies) =>
      done(Array.isArray(replies) ? (replies[0] as Reply) : replies),
    );
  }

  /** Runs the commands of a `MULTI` that contains scripts, and gives the reply of `EXEC`. */
  exec(caller: Caller, { commands, conditions: watched }: Transaction, done: (reply: Reply) => void): void {
    if (watched === undefined) return done(nullArray);
    const steps: Step[] = [];
    const keys: string[] = [];
    for (const command of commands) {
      if (!("work" in command)) {
        steps.push(command);
        keys.push(...declaredKeys(command));
      } else if (command.work.ops.length > 0) {
        steps.push({ kind: "command", args: command.args.map((word) => latin1Of(word)) });
        keys.push(...command.work.ops.map(({ key }) => latin1Of(key)));
      }
    }
    this.#run(caller, { steps, keys, watched }, (replies) => {
      if (!Array.isArray(replies)) return done(replies);
      const left = [...replies];
      done(
        commands.map((command) =>
          "work" in command && command.work.ops.length === 0 ? replyOf(command.work, []) : left.shift(),
        ),
      );
    });
  }

  /**
   * Runs steps as one transaction.
   * @param done - receives one reply for each step, an error for all, or `nullArray` if a watched key changed
   */
  #run(
    caller: Caller,
    { steps, keys, sharedKeys, watched = [] }: Call,
    done: (replies: readonly Reply[] | ReplyError | typeof nullArray) => void,
  ): void {
    const distinct = [...new Set(keys)].sort();
    if (distinct.length + watched.length > scriptLimits.keysMax) return done(tooManyKeys());
    const finish = (outcome: JobOutcome): void => {
      if (outcome.kind === "watch_failed") return done(nullArray);
      if (outcome.kind === "aborted") return done(new ReplyError(outcome.error));
      this.#forgetInvalid(caller.permissions.principal.name, steps, outcome.replies);
      done(outcome.replies.map(replyOfPlain));
    };
    const { isAuthenticated, reserve } = caller;
    const bytes = steps.reduce((sum, step) => sum + bytesOf(step), 0);
    const job = { steps, keys: distinct, bytes, isAuthenticated, reserve, done: finish };
    this.#queueOf(caller, sharedKeys?.toSorted() ?? distinct, watched).add(job);
  }

  #queueOf(
    { database, permissions }: Caller,
    keys: readonly string[],
    watched: readonly TxnCompare[],
  ): ScriptQueue {
    const subject = { access: { databases: this.#options.databases, database, permissions }, keys, watched };
    if (watched.length > 0) return new ScriptQueue(this.#options, subject, () => {});
    const queues = this.#queues.get(permissions) ?? new Map<string, ScriptQueue>();
    this.#queues.set(permissions, queues);
    const name = JSON.stringify([database, keys]);
    const queue = queues.get(name) ?? new ScriptQueue(this.#options, subject, () => queues.delete(name));
    queues.set(name, queue);
    return queue;
  }

  /** @throws ReplyError */
  #parseSubcommand([, subcommand = noValue, ...rest]: Arguments, owner: string): Step | KeyWork {
    switch (latin1Of(subcommand).toUpperCase()) {
      case "LOAD":
        return { kind: "compile", ...this.#add(owner, rest[0] ?? noValue) };
      case "EXISTS":
        return this.#exists(owner, rest.map(shaIn));
      case "FLUSH":
        checkFlushOptions(rest);
        return replying(() => {
          // The reply of `EXEC` does not wait for the other processes.
          this.#cache.clear(owner, () => {});
          return ok;
        });
      default:
        // `KILL`: the time limit ends a script before a client could.
        throw new ReplyError("NOTBUSY No scripts in execution right now.");
    }
  }

  /** @throws ReplyError */
  #add(owner: string, bytes: Uint8Array): Script {
    if (bytes.length > scriptLimits.sourceBytesMax)
      throw new ReplyError(`ERR a script is limited to ${scriptLimits.sourceBytesMax} bytes`);
    const sha = createHash("sha1").update(bytes).digest("hex");
    const known = this.#find(owner, sha);
    // Two texts can have the same SHA-1.
    const source = latin1Of(bytes);
    if (known?.source === source) return known;
    this.#cache.set(owner, sha, source);
    return { source, sha };
  }

  #find(owner: string, sha: string): Script | undefined {
    const source = this.#cache.get(owner, sha);
    return source === undefined ? undefined : { source, sha };
  }

  #forgetInvalid(owner: string, steps: readonly Step[], replies: readonly PlainReply[]): void {
    for (const [i, step] of steps.entries()) {
      const reply = replies[i];
      const isError = typeof reply === "object" && reply !== null && "error" in reply;
      if (step.kind !== "command" && isError && reply.error.startsWith(compileErrorPrefix))
        this.#cache.delete(owner, step.sha);
    }
  }
}

export function declaredKeys(step: Step): readonly string[] {
  return step.kind === "script" ? step.keys : [];
}

/** Empty unless the argument has the length of a SHA-1. */
function shaIn(argument: Uint8Array | undefined): string {
  return argument?.length === 40 ? latin1Of(argument).toLowerCase() : "";
}

function replying(reply: () => Reply): KeyWork {
  return { ops: [], reply };
}

/** @throws ReplyError */
function checkFlushOptions(options: Arguments): void {
  if (!/^(?:A?SYNC)?$/i.test(options.join(" ")))
    throw new ReplyError("ERR SCRIPT FLUSH only support SYNC|ASYNC option");
}

function tooManyKeys(): ReplyError {
  return new ReplyError(
    `ERR a script, or a transaction with one, is limited to ${scriptLimits.keysMax} keys`,
  );
}

function bytesOf(step: Step): number {
  const words =
    step.kind === "command"
      ? step.args
      : step.kind === "script"
        ? [step.source, ...step.keys, ...step.args]
        : [step.source];
  return words.reduce((sum, { length }) => sum + length, 0);
}
