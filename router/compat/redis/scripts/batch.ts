/**
 * What the router exchanges with the evaluator of scripts (ADR 117). It is plain data, because it passes
 * between threads. Bytes are Latin-1 strings: the copy of a view would include its whole buffer.
 * @module
 */
import type { TxnOp } from "#proto";
import type { ReplyType } from "../reply.ts";

export const scriptLimits = {
  sourceBytesMax: 262_144,
  /** Of `KEYS` and `ARGV` together. */
  argumentBytesMax: 4_194_304,
  /** The elapsed time of one run. */
  runMsMax: 1_000,
  /** Fixed by the build of the engine. */
  memoryBytesMax: 67_108_864,
  /** Each key takes one condition and up to two operations of the commit. */
  keysMax: 256,
  /** The values of these keys, before and after the script. */
  valueBytesMax: 4_194_304,
  replyBytesMax: 4_194_304,
  replyDepthMax: 32,
} as const;

export interface Script {
  readonly source: string;
  /** The SHA-1 of `source`, in hexadecimal. */
  readonly sha: string;
}

/** One command of a job. `compile` only checks the syntax. */
export type Step =
  | (Script & {
      readonly kind: "script";
      readonly keys: readonly string[];
      readonly args: readonly string[];
      /** Set by `EVAL_RO` and `EVALSHA_RO`. */
      readonly isReadOnly?: boolean;
    })
  | (Script & { readonly kind: "compile" })
  | { readonly kind: "command"; readonly args: readonly string[] };

export interface KeyValue {
  readonly value: string;
  readonly contentType: string;
  readonly expiresMs: number | undefined;
}

/** A key as the router has read it. */
export interface ReadKey {
  readonly key: string;
  readonly stored: KeyValue | undefined;
  /** The error reply for each kind of access that the token lacks. */
  readonly denials: { readonly read: string | undefined; readonly write: string | undefined };
}

export interface Batch {
  /** Each job is one script, or the commands of one `MULTI`. They run in order. */
  readonly jobs: readonly (readonly Step[])[];
  readonly keys: readonly ReadKey[];
  /** The time of the first step. Each further one is a microsecond later, as commit times are. */
  readonly wallMicros: number;
  /** For `math.random`: 128 random bits, so that no two batches draw the same numbers. */
  readonly seed: string;
  /** The limit of one value. */
  readonly valueBytesMax: number;
  /** At most one job may write, because the keys span shards. */
  readonly isOneCommit?: boolean;
}

/** A string is a bulk string. An error is text, not Latin-1. */
export type PlainReply =
  | string
  | number
  | bigint
  | null
  | { readonly status: string }
  | { readonly error: string }
  /** A type of RESP3. A map's content has each key before its value. */
  | { readonly typed: ReplyType; readonly content: string | readonly PlainReply[]; readonly format?: string }
  | readonly PlainReply[];

export type JobResult =
  | { readonly kind: "done"; readonly replies: readonly PlainReply[] }
  /** The job has exceeded a limit, and none of its writes count. */
  | { readonly kind: "aborted"; readonly error: string };

export interface Evaluation {
  /** For the first jobs of the batch. The others must be evaluated again. */
  readonly results: readonly JobResult[];
  /** The writes of each of those jobs that has any. */
  readonly commits: readonly (readonly TxnOp[])[];
  /** The next job needs this key, which the batch lacks. */
  readonly missingKey?: string;
}

/** Evaluates batches one after another. */
export interface ScriptRunner {
  /**
   * @param owner - the principal. Owners take turns.
   * @param batchOf - called when the evaluation can start, so that it includes the jobs that arrive until
   *   then
   */
  evaluate(owner: string, batchOf: () => Batch, done: (evaluation: Evaluation) => void): void;
  close(): Promise<void>;
}

/** Starts the error reply of a script with invalid syntax. */
export const compileErrorPrefix = "ERR Error compiling script (new function): ";

/** The cause of an abort at `scriptLimits.valueBytesMax`. */
export const valuesTooLargeText: string = `the values of the script's keys exceed ${scriptLimits.valueBytesMax} bytes`;

export function abortedBy(cause: string): Extract<JobResult, { kind: "aborted" }> {
  return { kind: "aborted", error: `ERR ${cause}; nothing was written` };
}

export function bytesOfText(latin1: string): Buffer {
  return Buffer.from(latin1, "latin1");
}
