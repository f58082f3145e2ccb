import { HeadFields } from "./http.ts";

/** The limit of a response's head, and of a line of a chunked body. */
const textBytesMax = 64 * 1024;

export interface ResponseHandler {
  onHead(status: number, headers: HeadFields): void;
  /** @param bytes - valid only during the call */
  onBody(bytes: Uint8Array): void;
}

type State =
  | "head"
  /** A body of a known length. */
  | "body"
  /** A body that ends with the connection. */
  | "rest"
  | "chunk-size"
  | "chunk"
  | "chunk-end"
  | "trailer"
  | "complete";

/** Parses one HTTP/1.1 response (RFC 9112) to a request other than `HEAD`, from pieces of any size. */
export class HttpResponseReader {
  /** False if the connection must not carry another request. */
  isReusable = true;
  readonly #handler: ResponseHandler;
  #state: State = "head";
  /** The received part of the head or of a line, as Latin-1. */
  #text = "";
  /** The bytes that remain of the body or the chunk. */
  #leftBytes = 0;

  constructor(handler: ResponseHandler) {
    this.#handler = handler;
  }

  get isComplete(): boolean {
    return this.#state === "complete";
  }

  /** Handles the orderly end of the connection, which completes a body without a length. */
  end(): void {
    if (this.#state === "rest") this.#state = "complete";
  }

  /** @throws Error if the response is malformed */
  push(bytes: Buffer): void {
    let at = 0;
    while (at < bytes.length && this.#state !== "complete") {
      const state = this.#state;
      if (state !== "body" && state !== "chunk" && state !== "rest") {
        at = this.#readText(bytes, at);
        continue;
      }
      const count = Math.min(this.#leftBytes, bytes.length - at);
      this.#handler.onBody(bytes.subarray(at, at + count));
      at += count;
      this.#leftBytes -= count;
      if (this.#leftBytes === 0) this.#state = state === "body" ? "complete" : "chunk-end";
    }
    // The next request would take the surplus for its response.
    if (at < bytes.length) this.isReusable = false;
  }

  /** @returns the position after the head or the line, or the end of `bytes` if it is incomplete */
  #readText(bytes: Buffer, at: number): number {
    const isHead = this.#state === "head";
    const delimiter = isHead ? "\r\n\r\n" : "\r\n";
    const found = bytes.indexOf(delimiter, at, "latin1");
    const known = this.#text.length;
    const text =
      this.#text + bytes.toString("latin1", at, found < 0 ? bytes.length : found + delimiter.length);
    // A delimiter may have begun in an earlier piece.
    const end = text.indexOf(delimiter, known - delimiter.length);
    if ((end < 0 ? text.length : end) > textBytesMax) throw malformed("its head or a line is too long");
    // A server of another protocol, such as NATS, sends a greeting that no empty line follows.
    if (isHead && !"HTTP/1.".startsWith(text.slice(0, 7))) throw malformed("it has no status line");
    this.#text = end < 0 ? text : "";
    if (end < 0) return bytes.length;
    if (isHead) this.#onHead(text.slice(0, end + 2));
    else this.#onLine(text.slice(0, end));
    return at + end + delimiter.length - known;
  }

  #onHead(head: string): void {
    const [, minor, code] = /^HTTP\/1\.([01]) ([1-9]\d\d)[ \r]/.exec(head) ?? [];
    if (code === undefined) throw malformed("it has no status line");
    const status = Number(code);
    // An interim response precedes the final one.
    if (status < 200) return;
    const headers = new HeadFields(head);
    const coding = headers.get("transfer-encoding");
    const length = headers.get("content-length");
    if (minor === "0" || /close/i.test(headers.get("connection") ?? "")) this.isReusable = false;
    if (status === 204 || status === 304) this.#state = "complete";
    else if (coding !== null) {
      if (length !== null || coding.toLowerCase() !== "chunked") throw malformed("its framing is ambiguous");
      this.#state = "chunk-size";
    } else if (length !== null) {
      if (!/^\d{1,15}$/.test(length) || /\ncontent-length:.*\ncontent-length:/is.test(head))
        throw malformed("its length is invalid");
      this.#leftBytes = Number(length);
      this.#state = this.#leftBytes === 0 ? "complete" : "body";
    } else {
      this.#leftBytes = Number.POSITIVE_INFINITY;
      this.#state = "rest";
      this.isReusable = false;
    }
    this.#handler.onHead(status, headers);
  }

  #onLine(line: string): void {
    if (this.#state === "chunk-size") {
      if (!/^[\da-f]{1,12}[ \t]*(;|$)/i.test(line)) throw malformed("a chunk's size is invalid");
      this.#leftBytes = Number.parseInt(line, 16);
      this.#state = this.#leftBytes === 0 ? "trailer" : "chunk";
    } else if (line === "") this.#state = this.#state === "trailer" ? "complete" : "chunk-size";
    else if (this.#state === "chunk-end") throw malformed("a chunk is longer than its size");
  }
}

function malformed(why: string): Error {
  return new Error(`the response is not valid HTTP/1.1: ${why}`);
}
