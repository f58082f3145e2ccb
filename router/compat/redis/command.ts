import type { Step } from "#proto";
import type { StepOutcome } from "#router/routing";
import type { Reply } from "./reply.ts";

/** The name first. Its arity says how many there are at least. */
export type Arguments = readonly Buffer[];
/** For one that is not there: only the compiler can think so. */
export const noValue: Buffer = Buffer.alloc(0);

/** Who waits for the reply to one command. */
export interface Asker {
  /** Called once. */
  answer(reply: Reply): void;
  /** So many bytes more wait here for the rest of the reply. */
  gather(bytes: number): void;
  /** Whether a large reply to a later command waits for this one. */
  isBlocking(): boolean;
}

/** What one reply may hold. */
export const replyBytesMax: number = 64 * 1024 * 1024;

/** Steps that the shards of their keys do, and the reply that their outcomes make. */
export interface KeyWork {
  readonly steps: readonly Step[];
  /** They are on one key, and nobody may come between them. */
  readonly isWhole?: true;
  reply(outcomes: readonly StepOutcome[]): Reply;
}

/** What Redis tells of a command (`COMMAND INFO`). */
export interface CommandFacts {
  /** Arguments, its name included; negative: at least so many. */
  readonly arity: number;
  readonly flags: readonly ("readonly" | "write" | "fast" | "admin" | "loading" | "stale")[];
  /** Where its keys stand: the first, the last (negative: from the end), and the step between them. */
  readonly keys: readonly [first: number, last: number, step: number];
}

export interface WorkContext {
  /** In lower case. */
  readonly name: string;
  readonly valueBytesMax: number;
  /** Now, since 1970. */
  readonly wallMs: () => number;
}

export interface KeyCommand extends CommandFacts {
  /** @throws ReplyError for what is wrong with the arguments */
  work(args: Arguments, context: WorkContext): KeyWork;
}

export const noKeys = [0, 0, 0] as const;
export const oneKey = [1, 1, 1] as const;
export const allKeys = [1, -1, 1] as const;
