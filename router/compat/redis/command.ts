import { latin1Of, type TxnCompare, type TxnOp, type TxnOpResult } from "#proto";
import type { Failure, Reading, Requested } from "#router/routing";
import { LimitError, type Reply } from "./reply.ts";

/** The command name, then its arguments. Their number has been checked against the arity. */
export type Arguments = readonly Buffer[];
/** Default for destructured arguments. It only satisfies the compiler, because the arity was checked. */
export const noValue: Buffer = Buffer.alloc(0);

/** Receives the reply to one command. */
export interface Responder extends Requested {
  /** Called exactly once. */
  respond(reply: Reply): void;
  /** Accounts for additional bytes that are held until the reply is complete. */
  reserve(bytes: number): void;
  /** Whether a large reply to a later command waits for this one. */
  isBlocking(): boolean;
}

/** Size limit of one reply. */
export const replyBytesMax: number = 64 * 1024 * 1024;

/** The result of an operation, or the failure of the request that carried it. */
export type OpResult = (TxnOpResult & Pick<Reading, "shard" | "clockMicros">) | Failure;

/** The operations of a command, and the function that builds its reply from their results. */
export interface KeyWork {
  readonly ops: readonly TxnOp[];
  /** The operations must execute atomically. */
  readonly isAtomic?: true;
  /** For an atomic command: unless these hold, nothing executes and the reply is 0. */
  readonly conditions?: readonly TxnCompare[];
  /** The reply depends on a key's TTL, which can change without its revision. */
  readonly readsExpiry?: true;
  /** The reply depends only on which keys exist, so their values need not be kept. */
  readonly ignoresValues?: true;
  reply(outcomes: readonly OpResult[]): Reply;
}

/** The metadata that `COMMAND INFO` reports. */
export interface CommandSpec {
  /** Number of arguments, including the name. A negative arity is a minimum. */
  readonly arity: number;
  readonly flags: readonly ("readonly" | "write" | "fast" | "admin" | "loading" | "stale")[];
  /** Positions of the keys: first, last (negative counts from the end) and stride. */
  readonly keys: readonly [first: number, last: number, step: number];
  /** The arity of each subcommand, counted like that of the command. */
  readonly subcommands?: Readonly<Record<string, number>>;
}

export interface WorkContext {
  /** The command name in lower case. */
  readonly name: string;
  readonly valueBytesMax: number;
  /** The current Unix time. */
  readonly wallMs: () => number;
}

export interface KeyCommand extends CommandSpec {
  /** @throws ReplyError if the arguments are invalid */
  work(args: Arguments, context: WorkContext): KeyWork;
}

export const noKeys = [0, 0, 0] as const;
export const oneKey = [1, 1, 1] as const;
export const allKeys = [1, -1, 1] as const;

/** No command has a longer name. */
export const nameBytesMax = 128;

/** The name of a command in upper case; empty if the argument is absent or too long. */
export function nameOf(argument: Uint8Array | undefined): string {
  return argument === undefined || argument.length > nameBytesMax ? "" : latin1Of(argument).toUpperCase();
}

/** @throws ReplyError */
export function checkValueSize(op: TxnOp, bytesMax: number): void {
  if ("value" in op && op.value.length > bytesMax)
    throw new LimitError(`ERR string exceeds maximum allowed size (max_value_bytes: ${bytesMax})`);
}
