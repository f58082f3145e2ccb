import { noBytes, txnOpsMax } from "#proto";
import { splitLine } from "./inline.ts";
import { ReplyError } from "./reply.ts";

/** The limits of Redis. */
const argumentsMax = 1024 * 1024;
const bulkBytesMax = 512 * 1024 * 1024;
const lineBytesMax = 64 * 1024;
/** Estimated memory overhead of one argument. */
const argumentBytes = 64;

const lineEnd = 10;
const star = 42;
const dollar = 36;

export interface Command {
  /** The command name and its arguments, as views into the received chunks. */
  readonly args: readonly Buffer[];
  /** Estimated memory use. */
  readonly bytes: number;
  /** The command exceeded the size limit and was discarded as it arrived. At most its name is kept. */
  readonly isTooLarge: boolean;
}

/**
 * Decides on a command that has announced more arguments than a transaction has keys, before they are read.
 * @returns the command's size limit, or undefined if it must wait
 */
type AdmitLarge = (name: Buffer | undefined, count: number) => number | undefined;

/**
 * Incremental parser of commands, both RESP arrays of bulk strings and inline commands. The result does not
 * depend on how the input is split into chunks. Memory is allocated as bytes arrive, never for an announced
 * length (R41).
 */
export class CommandReader {
  /** A large command waits for its admission, so further input would only take memory. */
  isHeld = false;
  readonly #commandBytesMax: () => number;
  readonly #admitLarge: AdmitLarge;
  #buffer: Buffer = noBuffer;
  #at = 0;
  /** Size limit of the current command. */
  #bytesMax = 0;
  /** Arguments of the current command that have not arrived yet; 0 between commands. */
  #argumentsLeft = 0;
  #args: Buffer[] = [];
  #bytes = 0;
  /** Bytes that precede the current command in its first chunk, which the command keeps in memory. */
  #bytesBefore = 0;
  /** Bytes of the current argument that have not arrived yet, including CRLF; 0 if its length comes next. */
  #missing = 0;
  #pieces: Buffer[] = [];

  /** @param commandBytesMax - limit on the total size of a command's arguments; called as each starts */
  constructor(commandBytesMax: () => number, admitLarge: AdmitLarge) {
    this.#admitLarge = admitLarge;
    this.#commandBytesMax = commandBytesMax;
  }

  /** The memory that buffered input keeps alive. */
  get heldBytes(): number {
    if (this.#argumentsLeft === 0) return this.#buffer.length;
    return this.#bytesBefore + (this.#isTooLarge ? 0 : this.#bytes) + this.#buffer.length - this.#at;
  }

  /** Whether bytes are buffered that `next` has not consumed. */
  get hasInput(): boolean {
    return this.#at < this.#buffer.length;
  }

  push(chunk: Buffer): void {
    const rest = this.#buffer.length - this.#at;
    this.#buffer = rest === 0 ? chunk : Buffer.concat([this.#buffer.subarray(this.#at), chunk]);
    this.#at = 0;
  }

  /**
   * @returns undefined if more input is needed, or a large command must wait
   * @throws ReplyError on a protocol error, after which parsing
   * cannot resume
   */
  next(): Command | undefined {
    while (this.#at < this.#buffer.length) {
      if (this.#argumentsLeft === 0) {
        const inline = this.#begin();
        if (inline === undefined) return undefined;
        if (inline.args.length > 0) return inline;
        continue;
      }
      const isAfterName = this.#args.length === 1 && this.#missing === 0 && !this.#isTooLarge;
      if (isAfterName && this.#argumentsLeft > txnOpsMax) {
        const bytesMax = this.#admitLarge(this.#args[0], this.#argumentsLeft);
        this.isHeld = bytesMax === undefined;
        if (bytesMax === undefined) return undefined;
        this.#bytesMax = bytesMax;
      }
      if (!this.#readArgument()) break;
      if (this.#argumentsLeft === 0) return this.#finish();
    }
    // Release the consumed chunk, so that an idle client holds no memory.
    if (this.#at === this.#buffer.length) this.push(noBuffer);
    return undefined;
  }

  /** Reads a command's first line. An array header or an empty line yields a command without arguments. */
  #begin(): Command | undefined {
    if (this.#buffer[this.#at] === star) {
      this.#bytesBefore = this.#at;
      const count = this.#readNumber("invalid multibulk length");
      if (count === undefined) return undefined;
      if (count > argumentsMax) throw protocolError("invalid multibulk length");
      this.#argumentsLeft = Math.max(0, count);
      this.#bytesMax = this.#commandBytesMax();
      return emptyCommand;
    }
    const line = this.#readLine("too big inline request");
    if (line === undefined) return undefined;
    const args = splitLine(line);
    if (args === undefined) throw protocolError("unbalanced quotes in request");
    return { args, bytes: line.length + args.length * argumentBytes, isTooLarge: false };
  }

  /** @returns false if more input is needed */
  #readArgument(): boolean {
    if (this.#missing === 0) {
      const first = this.#buffer[this.#at] ?? dollar;
      if (first !== dollar) throw protocolError(`expected '$', got '${String.fromCharCode(first)}'`);
      const length = this.#readNumber("invalid bulk length");
      if (length === undefined) return false;
      if (length < 0 || length > bulkBytesMax) throw protocolError("invalid bulk length");
      this.#missing = length + 2;
    }
    const end = this.#at + this.#missing;
    const piece = this.#buffer.subarray(this.#at, end);
    this.#at += piece.length;
    this.#missing -= piece.length;
    this.#bytes += piece.length;
    // Most arguments arrive in one piece and need no list.
    if (this.#missing > 0 || this.#pieces.length > 0) this.#pieces.push(piece);
    if (this.#isTooLarge) {
      this.#pieces = [];
      this.#args.length = Math.min(this.#args.length, 1);
    }
    if (this.#missing > 0) return false;
    this.#argumentsLeft -= 1;
    this.#bytes += argumentBytes;
    if (!this.#isTooLarge) this.#args.push(this.#join(piece).subarray(0, -2));
    return true;
  }

  get #isTooLarge(): boolean {
    return this.#bytes > this.#bytesMax;
  }

  /** @param last - the complete argument, unless earlier pieces were kept */
  #join(last: Buffer): Buffer {
    if (this.#pieces.length === 0) return last;
    const whole = Buffer.concat(this.#pieces);
    this.#pieces = [];
    return whole;
  }

  #finish(): Command {
    const isTooLarge = this.#isTooLarge;
    const command = { args: this.#args, bytes: isTooLarge ? 0 : this.#bytes, isTooLarge };
    this.#args = [];
    this.#bytes = 0;
    return command;
  }

  /** Parses the number after the type byte of a line. */
  #readNumber(errorText: string): number | undefined {
    const start = this.#at + 1;
    const buffer = this.#buffer;
    let at = start;
    let value = 0;
    for (let digit = (buffer[at] ?? 0) - 48; digit >= 0 && digit <= 9; digit = (buffer[at] ?? 0) - 48) {
      value = value * 10 + digit;
      at += 1;
      if (at - start > 15) throw protocolError(errorText);
    }
    // Fast path: digits followed by CRLF.
    if (at > start && buffer[at] === 13 && buffer[at + 1] === lineEnd) {
      this.#at = at + 2;
      return value;
    }
    const line = this.#readLine(errorText);
    if (line === undefined) return undefined;
    const text = line.toString("latin1", 1);
    if (!/^-?\d{1,15}$/.test(text)) throw protocolError(errorText);
    return Number(text);
  }

  /** Returns the next line without its terminator. */
  #readLine(errorText: string): Buffer | undefined {
    const end = this.#buffer.indexOf(lineEnd, this.#at);
    if ((end < 0 ? this.#buffer.length : end) - this.#at > lineBytesMax) throw protocolError(errorText);
    if (end < 0) return undefined;
    const line = this.#buffer.subarray(
      this.#at,
      this.#buffer[end - 1] === 13 && end > this.#at ? end - 1 : end,
    );
    this.#at = end + 1;
    return line;
  }
}

const noBuffer = Buffer.from(noBytes);
const emptyCommand: Command = { args: [], bytes: 0, isTooLarge: false };

function protocolError(why: string): ReplyError {
  return new ReplyError(`ERR Protocol error: ${why}`);
}
