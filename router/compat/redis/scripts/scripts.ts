/** The commands `EVAL`, `EVALSHA` and `SCRIPT` (ADR 117). @module */
import { gates, hasFeature, latin1Of, type TxnCompare } from "#proto";
import type { Permissions } from "#router/http";
import { type Arguments, type CommandSpec, type KeyWork, noKeys, noValue } from "../command.ts";
import type { Databases } from "../databases.ts";
import { replyOf } from "../errors.ts";
import { integerIn } from "../numbers.ts";
import { nullArray, ok, type Reply, ReplyError } from "../reply.ts";
import type { Transaction } from "../transaction.ts";
import { compileErrorPrefix, type PlainReply, type Script, type Step, scriptLimits } from "./batch.ts";
import { ScriptCache } from "./cache.ts";
import { replyOfPlain } from "./plain-reply.ts";
import { type Job, type JobOutcome, type QueueOptions, ScriptQueue } from "./queue.ts";

export const scriptCommands: Readonly<Record<string, CommandSpec>> = {
  EVAL: { arity: -3, flags: ["write"], keys: noKeys },
  EVALSHA: { arity: -3, flags: ["write"], keys: noKeys },
  SCRIPT: {
    arity: -2,
    flags: ["fast"],
    keys: noKeys,
    subcommands: { LOAD: 3, EXISTS: -3, FLUSH: -2, KILL: 2 },
  },
};

export interface ScriptsOptions extends QueueOptions {
  readonly databases: Databases;
}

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
  readonly #cache = new ScriptCache();
  /** The queues that have jobs, by database and keys. */
  readonly #queues = new WeakMap<Permissions, Map<string, ScriptQueue>>();

  constructor(options: ScriptsOptions) {
    this.#options = options;
  }

  /**
   * Parses one of `scriptCommands`. A script enters the cache at once, so that the next command of a pipeline
   * finds it.
   * @returns the work of a command that needs no evaluation
   * @throws ReplyError
   */
  parse(name: string, args: Arguments, { principal: { name: owner } }: Permissions): Step | KeyWork {
    const version = this.#options.clusterVersion();
    if (!hasFeature(version, "marks"))
      throw new ReplyError(`ERR scripts need cluster version ${gates.marks}, not ${version}`);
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
    const script = name === "EVAL" ? this.#add(owner, text) : this.#find(owner, text);
    if (script === undefined) throw new ReplyError("NOSCRIPT No matching script. Please use EVAL.");
    const words = rest.map((word) => latin1Of(word));
    return { kind: "script", ...script, keys: words.slice(0, keyCount), args: words.slice(keyCount) };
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
    const replying = (reply: () => Reply): KeyWork => ({ ops: [], reply });
    switch (latin1Of(subcommand).toUpperCase()) {
      case "LOAD":
        return { kind: "compile", ...this.#add(owner, rest[0] ?? noValue) };
      case "EXISTS":
        return replying(() => rest.map((sha) => Number(this.#find(owner, sha) !== undefined)));
      case "FLUSH":
        if (!/^(?:A?SYNC)?$/i.test(rest.join(" ")))
          throw new ReplyError("ERR SCRIPT FLUSH only support SYNC|ASYNC option");
        return replying(() => {
          this.#cache.flush(owner);
          return ok;
        });
      default:
        // `KILL`: the time limit ends a script before a client could.
        throw new ReplyError("NOTBUSY No scripts in execution right now.");
    }
  }

  /** @throws ReplyError */
  #add(owner: string, source: Uint8Array): Script {
    if (source.length <= scriptLimits.sourceBytesMax) return this.#cache.add(owner, source);
    throw new ReplyError(`ERR a script is limited to ${scriptLimits.sourceBytesMax} bytes`);
  }

  #find(owner: string, sha: Uint8Array): Script | undefined {
    return sha.length === 40 ? this.#cache.find(owner, latin1Of(sha).toLowerCase()) : undefined;
  }

  #forgetInvalid(owner: string, steps: readonly Step[], replies: readonly PlainReply[]): void {
    for (const [i, step] of steps.entries()) {
      const reply = replies[i];
      const isError = typeof reply === "object" && reply !== null && "error" in reply;
      if (step.kind !== "command" && isError && reply.error.startsWith(compileErrorPrefix))
        this.#cache.remove(owner, step.sha);
    }
  }
}

export function declaredKeys(step: Step): readonly string[] {
  return step.kind === "script" ? step.keys : [];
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
