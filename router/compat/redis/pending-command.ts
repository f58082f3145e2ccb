import { noBytes, type TxnOp } from "#proto";
import { type KeyWork, type OpResult, type Responder, replyBytesMax } from "./command.ts";
import { memoryExhausted, replyOf } from "./errors.ts";
import { ReplyError } from "./reply.ts";

const replyTooLarge = new ReplyError(
  `ERR the values exceed ${replyBytesMax} bytes in total, the limit of a reply: divide the command`,
);
const foundWithoutValue: OpResult = {
  kind: "found",
  stored: { revision: 0, contentType: "", value: noBytes },
};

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
  /** Its batch across shards has failed, so it goes shard by shard. */
  readonly isDivided?: true;
}

/** Collects the outcomes of a command's operations, and replies after the last. */
export class PendingCommand {
  readonly work: KeyWork;
  readonly responder: Responder;
  /** Memory for the reply has been reserved. */
  isAdmitted = false;
  /** A get has failed, or the values exceed the limit. The remaining gets cannot change the reply. */
  isDecided = false;
  readonly #bytesMax: number;
  readonly #outcomes: OpResult[];
  #open: number;
  /** Total size of the values read so far. */
  #bytes = 0;
  /** Bytes that the connection has accounted for this reply so far. */
  #reservedBytes = 0;

  /** @param bytesMax - the limit of the values that are read */
  constructor(work: KeyWork, responder: Responder, bytesMax: number = replyBytesMax) {
    this.#bytesMax = bytesMax;
    this.work = work;
    this.responder = responder;
    this.#outcomes = new Array(work.ops.length);
    this.#open = work.ops.length;
  }

  /** The size of the remaining values, if each has `valueBytes`. */
  estimate(valueBytes: number): number {
    if (this.work.ignoresValues === true) return 0;
    return Math.min(this.#open * valueBytes, this.#bytesMax);
  }

  admit(valueBytes: number): void {
    this.isAdmitted = true;
    this.#reserveUpTo(this.#bytes + this.estimate(valueBytes));
  }

  take(index: number, given: OpResult): void {
    const outcome = given.kind === "found" && this.work.ignoresValues === true ? foundWithoutValue : given;
    this.#open -= 1;
    if (outcome.kind === "found") this.#bytes += outcome.stored.value.length;
    const isTooLarge = this.#bytes > this.#bytesMax;
    this.isDecided ||= isTooLarge || outcome.kind === "failed";
    if (!isTooLarge) this.#outcomes[index] = outcome;
    if (this.#open === 0)
      this.responder.respond(isTooLarge ? replyTooLarge : replyOf(this.work, this.#outcomes));
    else if (!isTooLarge) this.#reserveUpTo(this.#bytes);
  }

  /** Whether the values have exceeded their limit, or have found no memory in time. */
  get lacksMemory(): boolean {
    return this.#bytes > this.#bytesMax || this.#outcomes.includes(memoryExhausted);
  }

  /** Drops the values of a command that has ended, and returns their memory. */
  discard(): void {
    this.#outcomes.length = 0;
    this.responder.reserve(-this.#reservedBytes);
  }

  #reserveUpTo(bytes: number): void {
    if (bytes <= this.#reservedBytes) return;
    this.responder.reserve(bytes - this.#reservedBytes);
    this.#reservedBytes = bytes;
  }
}
