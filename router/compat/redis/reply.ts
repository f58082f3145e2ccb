import { latin1Of } from "#proto";

/** RESP2, or RESP3 after `HELLO 3`. */
export type Protocol = 2 | 3;

/** An error reply. The message starts with an upper-case code by which clients classify it. */
export class ReplyError extends Error {
  override readonly name = "ReplyError";

  /** A stack trace would cost more than the rest of a rejected command. */
  constructor(message: string) {
    const { stackTraceLimit } = Error;
    Error.stackTraceLimit = 0;
    super(message);
    Error.stackTraceLimit = stackTraceLimit;
  }
}

/** Rejects a command that Redis would execute. It ends a script, which then writes nothing (R134). */
export class LimitError extends ReplyError {
  /** The cause in the script's error. */
  readonly limit: string;

  constructor(message: string, limit: string = message.replace(/^ERR /, "")) {
    super(message);
    this.limit = limit;
  }
}

/** RESP2's null array: the reply to an aborted transaction. */
export const nullArray: unique symbol = Symbol("no array");

export type ReplyType = "double" | "bigNumber" | "verbatim" | "map" | "set";

/** A script's reply of a type that only RESP3 has. RESP2 sends its content. */
export class TypedReply {
  readonly type: ReplyType;
  /** A map has each key before its value. A number has no line break. */
  readonly content: Uint8Array | readonly Reply[];
  /** Three Latin-1 characters, for `verbatim`. */
  readonly format: string;

  constructor(type: ReplyType, content: Uint8Array | readonly Reply[], format = "") {
    this.type = type;
    this.content = content;
    this.format = format;
  }
}

/** Bytes are encoded as a bulk string, and a string as a simple string. */
export type Reply =
  | string
  | number
  | bigint
  | Uint8Array
  | null
  | typeof nullArray
  | ReplyError
  | TypedReply
  | readonly Reply[]
  | ReadonlyMap<string, Reply>;

export const ok = "OK";
export const syntaxError = (): ReplyError => new ReplyError("ERR syntax error");

/** Wraps a string that may contain any character. */
export function bulk(text: string): Uint8Array {
  return Buffer.from(text);
}

/** Longer values are passed to the socket without a copy, which would cost more than an extra piece. */
const copiedBytesMax = 8 * 1024;

/** Encodes a series of replies for one socket write. */
export class ReplyWriter {
  #pieces: (string | Uint8Array)[] = [];
  /** Latin-1: one character per byte. */
  #text = "";

  write(reply: Reply, protocol: Protocol): void {
    if (typeof reply === "string") this.#text += `+${reply}\r\n`;
    else if (typeof reply === "number" || typeof reply === "bigint") this.#text += `:${reply}\r\n`;
    else if (reply instanceof Uint8Array) this.#bulk(reply);
    else if (reply === null) this.#text += protocol === 3 ? "_\r\n" : "$-1\r\n";
    else if (reply === nullArray) this.#text += protocol === 3 ? "_\r\n" : "*-1\r\n";
    else if (reply instanceof ReplyError) this.#text += `-${oneLine(reply.message)}\r\n`;
    else if (reply instanceof Map) this.#map(reply, protocol);
    else if (reply instanceof TypedReply) this.#typed(reply, protocol);
    else this.#list(reply as readonly Reply[], protocol);
  }

  /** Returns and clears the encoded output. */
  take(): readonly (string | Uint8Array)[] {
    if (this.#text !== "") this.#pieces.push(this.#text);
    const pieces = this.#pieces;
    this.#pieces = [];
    this.#text = "";
    return pieces;
  }

  #bulk(bytes: Uint8Array): void {
    this.#text += `$${bytes.length}\r\n`;
    if (bytes.length > copiedBytesMax) {
      this.#pieces.push(this.#text, bytes);
      this.#text = "\r\n";
    } else this.#text += `${latin1Of(bytes)}\r\n`;
  }

  #map(map: ReadonlyMap<string, Reply>, protocol: Protocol): void {
    this.#text += protocol === 3 ? `%${map.size}\r\n` : `*${map.size * 2}\r\n`;
    for (const [name, value] of map) {
      this.#bulk(bulk(name));
      this.write(value, protocol);
    }
  }

  #typed({ type, content, format }: TypedReply, protocol: Protocol): void {
    if (protocol === 2) this.write(content, protocol);
    else if (!(content instanceof Uint8Array)) {
      this.#text += type === "map" ? `%${content.length / 2}\r\n` : `~${content.length}\r\n`;
      for (const reply of content) this.write(reply, protocol);
    } else if (type === "verbatim")
      this.#text += `=${content.length + 4}\r\n${format}:${latin1Of(content)}\r\n`;
    else this.#text += `${type === "double" ? "," : "("}${latin1Of(content)}\r\n`;
  }

  #list(list: readonly Reply[], protocol: Protocol): void {
    this.#text += `*${list.length}\r\n`;
    for (const reply of list) this.write(reply, protocol);
  }
}

/** Encodes an error message as one line of UTF-8 bytes. The message may quote client input. */
function oneLine(text: string): string {
  return latin1Of(Buffer.from(text.replace(/[\r\n]/g, " ")));
}

/** The approximate size of a reply. */
export function bytesOf(reply: Reply): number {
  if (reply instanceof Uint8Array || typeof reply === "string") return reply.length + 16;
  if (reply instanceof ReplyError) return reply.message.length + 16;
  if (reply instanceof TypedReply) return bytesOf(reply.content);
  return Array.isArray(reply) ? reply.reduce((sum: number, one: Reply) => sum + bytesOf(one), 16) : 16;
}
