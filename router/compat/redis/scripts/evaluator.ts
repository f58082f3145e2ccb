import { latin1Of, type TxnOp, txnOpsMax } from "#proto";
import { checkKey, Problem } from "#router/http";
import { checkArity, timeCommand, timeReply } from "../client-commands.ts";
import { type Arguments, checkValueSize, type KeyWork, nameBytesMax, nameOf } from "../command.ts";
import { errorOf, rejectionOf, replyOf } from "../errors.ts";
import { keyCommands } from "../key-commands.ts";
import { integerLimit } from "../numbers.ts";
import { LimitError, type Reply, ReplyError } from "../reply.ts";
import {
  abortedBy,
  type Batch,
  bytesOfText,
  type Evaluation,
  type JobResult,
  type PlainReply,
  type Step,
  scriptLimits,
  valuesTooLargeText,
} from "./batch.ts";
import { LocalKeys } from "./local-keys.ts";
import type { Host, Lua, ScriptStep } from "./lua.ts";

/** Calls `run`, and returns false if it has interrupted that after `scriptLimits.runMsMax`. */
export type TimeLimit = (run: () => void) => boolean;

/** Why the current job cannot continue, although its script may catch the error. */
type Halt = { readonly missingKey: string } | { readonly limit: string };

const halted: PlainReply = { error: "ERR the script has ended" };

/** Runs the jobs of a batch in order, each on the keys as the earlier ones have left them. */
export function evaluateBatch(lua: Lua, batch: Batch, limitTime: TimeLimit): Evaluation {
  const evaluator = new Evaluator(lua, batch);
  const isInTime = limitTime(() => evaluator.runJobs());
  const { results, commits } = evaluator.progress;
  const { missingKey } = evaluator;
  // A later job has shared the time with the earlier ones, so it gets another run.
  if (!isInTime && results.length === 0 && missingKey === undefined)
    return { results: [abortedBy(`the script ran for more than ${scriptLimits.runMsMax} ms`)], commits: [] };
  return { results, commits, ...(missingKey === undefined ? {} : { missingKey }) };
}

/** The finished jobs. */
interface Progress extends Pick<Evaluation, "results" | "commits"> {
  readonly keys: LocalKeys;
  /** The sums over `commits`. */
  readonly opCount: number;
  readonly changedBytes: number;
}

class Evaluator {
  /** It is replaced as a whole, because the time limit can interrupt any statement. */
  progress: Progress;
  readonly #lua: Lua;
  readonly #batch: Batch;
  #keys: LocalKeys;
  #halt: Halt | undefined;
  #replyBytes = 0;
  /** The time of the current step. */
  #wallMicros: number;
  #step: Step | undefined;

  constructor(lua: Lua, batch: Batch) {
    this.#lua = lua;
    this.#batch = batch;
    this.#wallMicros = batch.wallMicros;
    this.#keys = LocalKeys.of(batch.keys, this.#wallMs());
    this.progress = { results: [], commits: [], keys: this.#keys, opCount: 0, changedBytes: 0 };
  }

  readonly #wallMs = (): number => Math.floor(this.#wallMicros / 1000);

  /** The key that the first unfinished job needs. */
  get missingKey(): string | undefined {
    return this.#halt !== undefined && "missingKey" in this.#halt ? this.#halt.missingKey : undefined;
  }

  runJobs(): void {
    const steps = this.#scriptSteps();
    let next = steps.next();
    let runs = 0;
    const nextSeed = (): string => `${this.#batch.seed}/${runs++}`;
    while (next.done !== true) {
      const { source } = next.value;
      const finish: Host["finish"] = (outcome, mayContinue) => {
        if ("limit" in outcome) this.#halt ??= outcome;
        next = steps.next("reply" in outcome ? outcome.reply : halted);
        const step = next.value ?? undefined;
        return mayContinue && step?.kind === "script" && step.source === source ? step : undefined;
      };
      this.#lua.run(next.value, { call: this.#call, nextSeed, finish });
    }
  }

  /** Runs the jobs. It yields each step that needs Lua, and continues with its reply. */
  *#scriptSteps(): Generator<ScriptStep, void, PlainReply> {
    for (const steps of this.#batch.jobs) {
      const outcome = yield* this.#runJob(steps);
      if ("missingKey" in outcome) return;
      const progress =
        "limit" in outcome
          ? { ...this.progress, results: [...this.progress.results, abortedBy(outcome.limit)] }
          : this.#progressWith({ kind: "done", replies: outcome });
      if (progress === undefined) return;
      this.progress = progress;
      if (this.#replyBytes > scriptLimits.replyBytesMax) return;
    }
  }

  /** @returns undefined if the job's writes do not fit the batch, so that it must run again in the next */
  #progressWith(result: JobResult): Progress | undefined {
    const before = this.progress;
    const keys = this.#keys;
    const results = [...before.results, result];
    const ops = keys.writes();
    if (ops.length === 0) return { ...before, results };
    const opCount = before.opCount + ops.length;
    const changedBytes = before.changedBytes + keys.changedBytes;
    // The transaction also has a condition for each key, and two operations that read a key again.
    const fits =
      opCount + this.#batch.keys.length + 2 <= txnOpsMax && changedBytes <= scriptLimits.valueBytesMax;
    if (before.commits.length > 0 && (!fits || this.#batch.isOneCommit === true)) return undefined;
    return { results, commits: [...before.commits, ops], keys, opCount, changedBytes };
  }

  *#runJob(steps: readonly Step[]): Generator<ScriptStep, PlainReply[] | Halt, PlainReply> {
    this.#keys = this.progress.keys.next(this.#wallMs());
    this.#halt = undefined;
    const replies: PlainReply[] = [];
    const bytesMax = this.#replyBytes + scriptLimits.replyBytesMax;
    for (const step of steps) {
      this.#step = step;
      const reply = step.kind === "command" ? this.#call(step.args.map(bytesOfText)) : yield step;
      this.#wallMicros += 1;
      this.#replyBytes += bytesOf(reply);
      if (this.#replyBytes > bytesMax)
        this.#halt ??= { limit: `the replies exceed ${scriptLimits.replyBytesMax} bytes` };
      if (this.#halt !== undefined) return this.#halt;
      replies.push(reply);
    }
    return replies;
  }

  readonly #call = (args: Arguments): PlainReply => {
    if (this.#halt !== undefined) return halted;
    try {
      const reply = this.#replyTo(args);
      if (this.#keys.valueBytes > scriptLimits.valueBytesMax) this.#halt = { limit: valuesTooLargeText };
      return this.#halt === undefined ? plainOf(reply) : halted;
    } catch (error) {
      const { message } = rejectionOf(error);
      // Redis would have executed the command, so a script must neither continue nor keep its writes (R134).
      if (this.#step?.kind === "script") {
        if (error instanceof LimitError) this.#halt = { limit: error.limit };
        // Only `checkKey` throws one.
        if (error instanceof Problem) this.#halt = { limit: error.message };
      }
      return { error: message };
    }
  };

  /** @throws ReplyError */
  #replyTo(args: Arguments): Reply {
    if (args[0] === undefined)
      throw new ReplyError("ERR Please specify at least one argument for this redis lib call");
    const name = nameOf(args[0].subarray(0, nameBytesMax));
    const command = Object.hasOwn(keyCommands, name) ? keyCommands[name] : undefined;
    if (name === "TIME") {
      checkArity(name, timeCommand, args);
      return timeReply(this.#wallMicros);
    }
    if (command === undefined) {
      // Redis may know the command, so the script must neither continue nor keep half of its writes (R134).
      this.#halt = {
        limit: `Unknown Redis command called from script: a script can call TIME and the commands on string keys, but not ${name}`,
      };
      return null;
    }
    checkArity(name, command, args);
    if (this.#step?.kind === "script" && this.#step.isReadOnly === true && command.flags.includes("write"))
      throw new ReplyError("ERR Write commands are not allowed from read-only scripts.");
    const { valueBytesMax } = this.#batch;
    return this.#perform(
      command.work(args, { name: name.toLowerCase(), valueBytesMax, wallMs: this.#wallMs }),
    );
  }

  /** @throws ReplyError */
  #perform(work: KeyWork): Reply {
    if (!work.ops.every((op) => this.#admits(op))) return null;
    // Only `MSETNX` has conditions: that its keys are absent.
    if (work.conditions?.some(({ key }) => this.#keys.valueBytesOf(key) !== undefined) === true) return 0;
    const reads = work.ops.filter(({ kind }) => kind === "get");
    const readBytes = reads.reduce((sum, { key }) => sum + (this.#keys.valueBytesOf(key) ?? 0), 0);
    if (readBytes > scriptLimits.replyBytesMax)
      throw new LimitError(`ERR the values exceed ${scriptLimits.replyBytesMax} bytes in total`);
    const outcomes = work.ops.map((op) => this.#keys.apply(op));
    for (const outcome of outcomes) {
      if (outcome.kind !== "rejected") continue;
      if (outcome.reason === "out_of_range") throw new LimitError(errorOf(outcome).message, integerLimit);
      if (outcome.reason === "value_too_large") throw new LimitError(errorOf(outcome).message);
    }
    return replyOf(work, outcomes);
  }

  /**
   * @returns false if the key has not been read
   * @throws ReplyError or Problem if the token lacks the access (R128), or the key or value is too large
   */
  #admits(op: TxnOp): boolean {
    checkKey(op.key);
    const key = latin1Of(op.key);
    const denials = this.#keys.denialsOf(key);
    if (denials === undefined) {
      this.#halt = { missingKey: key };
      return false;
    }
    const denial = op.kind === "get" ? denials.read : denials.write;
    if (denial !== undefined) throw new ReplyError(denial);
    checkValueSize(op, this.#batch.valueBytesMax);
    return true;
  }
}

function plainOf(reply: Reply): PlainReply {
  if (reply instanceof Uint8Array) return latin1Of(reply);
  if (reply instanceof ReplyError) return { error: reply.message };
  if (typeof reply === "string") return { status: reply };
  if (Array.isArray(reply)) return reply.map(plainOf);
  return typeof reply === "number" ? reply : null;
}

/** Counts 16 bytes for each element, which becomes an object in the main thread. */
function bytesOf(reply: PlainReply): number {
  if (typeof reply === "string") return 16 + reply.length;
  if (reply === null || typeof reply !== "object") return 16;
  if ("status" in reply) return bytesOf(reply.status);
  if ("typed" in reply) return bytesOf(reply.content);
  return "error" in reply ? bytesOf(reply.error) : reply.reduce((sum: number, one) => sum + bytesOf(one), 16);
}
