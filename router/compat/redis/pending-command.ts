import type { TxnOp } from "#proto";
import { type KeyWork, type OpResult, type Responder, replyBytesMax } from "./command.ts";
import { replyOf } from "./errors.ts";
import { ReplyError } from "./reply.ts";

const replyTooLarge = new ReplyError(`ERR the values exceed ${replyBytesMax} bytes in total`);

/** One operation of a command. */
export interface Operation {
  readonly op: TxnOp;
  readonly command: PendingCommand;
  /** The position of `op` in its command. */
  readonly index: number;
  /** For a get that may pass other gets: it is stale, or its command confirms it later. */
  readonly isUnordered: boolean;
  /** For a get that is repeated because its value did not fit a response: the revision that it has found. */
  readonly revision?: number;
}

/** Collects the outcomes of a command's operations, and replies after the last. */
export class PendingCommand {
  readonly work: KeyWork;
  readonly responder: Responder;
  /** Memory for the reply has been reserved. */
  isAdmitted = false;
  readonly #outcomes: OpResult[];
  #open: number;
  /** Total size of the values read so far. */
  #bytes = 0;
  /** Bytes that the connection has accounted for this reply so far. */
  #reservedBytes = 0;

  constructor(work: KeyWork, responder: Responder) {
    this.work = work;
    this.responder = responder;
    this.#outcomes = new Array(work.ops.length);
    this.#open = work.ops.length;
  }

  /** The size of the remaining values, if each has `valueBytes`. */
  estimate(valueBytes: number): number {
    return Math.min(this.#open * valueBytes, replyBytesMax);
  }

  admit(valueBytes: number): void {
    this.isAdmitted = true;
    this.#reserveUpTo(this.#bytes + this.estimate(valueBytes));
  }

  take(index: number, outcome: OpResult): void {
    this.#open -= 1;
    if (outcome.kind === "found") this.#bytes += outcome.stored.value.length;
    const isTooLarge = this.#bytes > replyBytesMax;
    if (!isTooLarge) this.#outcomes[index] = outcome;
    if (this.#open === 0)
      this.responder.respond(isTooLarge ? replyTooLarge : replyOf(this.work, this.#outcomes));
    else if (!isTooLarge) this.#reserveUpTo(this.#bytes);
  }

  #reserveUpTo(bytes: number): void {
    if (bytes <= this.#reservedBytes) return;
    this.responder.reserve(bytes - this.#reservedBytes);
    this.#reservedBytes = bytes;
  }
}
