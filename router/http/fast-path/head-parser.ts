import type { IncomingHttpHeaders } from "node:http";
import type { RequestFields } from "../server/exchange.ts";

/** Connections remember what they read last: so it must not be much. */
const lineBytesMax = 16 * 1024;
const fieldsBytesMax = 8 * 1024;

/** What this reader makes of the bytes it is shown. */
export type HeadVerdict =
  /** A request's head, all of it. */
  | "whole"
  /** The beginning of one. */
  | "part"
  /** Anything else: node:http shall read it. */
  | "odd";

export interface DirectFields extends RequestFields {
  /** Of the body; 0 where none is announced. */
  readonly contentLength: number;
}

/**
 * Reads heads of plain requests: a strict part of HTTP/1.1 that all readers understand alike. Whatever is
 * unusual, wrong or would change how the connection goes on is `odd`, and never judged here.
 *
 * Clients send the same fields with each request on a connection; so what was read of them last is kept, and
 * taken again where the bytes are the same.
 */
export class DirectHead {
  method = "";
  /** As it came. */
  url = "";
  fields: DirectFields = { headers: {}, contentType: undefined, contentLength: 0 };
  /** Where the head ends. */
  end = 0;
  /** Fields as they came last, from the end of the request line to that of the blank line. */
  #known: Buffer = Buffer.alloc(0);

  read(bytes: Buffer, at: number): HeadVerdict {
    const lineEnd = bytes.indexOf(carriageReturn, at);
    if (lineEnd < 0) return isStartOfLine(bytes, at) ? "part" : "odd";
    if (lineEnd - at > lineBytesMax || !this.#readLine(bytes.toString("latin1", at, lineEnd))) return "odd";
    if (!this.#isKnown(bytes, lineEnd)) {
      const blank = bytes.indexOf("\r\n\r\n", lineEnd, "latin1");
      if ((blank < 0 ? bytes.length : blank) - lineEnd > fieldsBytesMax) return "odd";
      if (blank < 0) return "part";
      const fields = readFields(bytes.toString("latin1", lineEnd, blank));
      if (fields === undefined) return "odd";
      this.fields = fields;
      this.#known = Buffer.from(bytes.subarray(lineEnd, blank + 4));
    }
    this.end = lineEnd + this.#known.length;
    return "whole";
  }

  #readLine(line: string): boolean {
    const method = methods.find((name) => line.startsWith(name) && line.charCodeAt(name.length) === space);
    if (method === undefined || !line.endsWith(version)) return false;
    this.method = method;
    this.url = line.slice(method.length + 1, -version.length);
    return plainUrl.test(this.url);
  }

  #isKnown(bytes: Buffer, at: number): boolean {
    const known = this.#known;
    const { length } = known;
    if (length === 0 || at + length > bytes.length) return false;
    for (let i = 0; i < length; i++) if (bytes[at + i] !== known[i]) return false;
    return true;
  }
}

const carriageReturn = 0x0d;
const space = 0x20;
const version = " HTTP/1.1";
const methods = ["GET", "PUT", "DELETE", "HEAD"];
const plainUrl = /^\/[!-~]*$/;

/** Whether more bytes may make a plain request of it. */
function isStartOfLine(bytes: Buffer, at: number): boolean {
  const start = bytes.toString("latin1", at, at + 16);
  return /^(GET|PUT|DELETE|HEAD) \/v1\/k/.test(start) && bytes.length - at <= lineBytesMax;
}

const plainName = /^[!#$%&'*+\-.^_`|~0-9A-Za-z]+$/;
/** Also an end of a line that is not CRLF. */
const oddCharacter = /[^\t\r\n\x20-\x7e\x80-\xff]|\r(?!\n)|(?<!\r)\n/;
/** They ask for more than an answer, or say in another way how long the body is. */
const oddNames: ReadonlySet<string> = new Set(["expect", "transfer-encoding", "trailer"]);

/** In lower case, by how clients write them; "" for those that are odd. Clients write few different ones. */
const knownNames = new Map<string, string>();
const knownNamesMax = 256;

function nameOf(written: string): string {
  let name = knownNames.get(written);
  if (name === undefined) {
    const lower = written.toLowerCase();
    name = plainName.test(written) && !oddNames.has(lower) ? lower : "";
    if (knownNames.size >= knownNamesMax) knownNames.clear();
    knownNames.set(written, name);
  }
  return name;
}

/**
 * @param text - lines with CRLF before each, none behind the last
 * @returns undefined where there is anything to think about
 */
function readFields(text: string): DirectFields | undefined {
  if (oddCharacter.test(text)) return undefined;
  const headers: IncomingHttpHeaders = {};
  const [start, ...lines] = text.split("\r\n");
  if (start !== "") return undefined;
  for (const line of lines) {
    const colon = line.indexOf(":");
    const name = colon < 0 ? "" : nameOf(line.slice(0, colon));
    // Some may stand twice, each with rules of its own.
    if (name === "" || headers[name] !== undefined) return undefined;
    // node:http refuses it behind the number.
    if (name === "content-length" && line.includes("\t")) return undefined;
    headers[name] = trimBlanks(line, colon + 1);
  }
  const { connection, "proxy-connection": proxyConnection, "content-length": length = "0" } = headers;
  if (/close/i.test(`${connection} ${proxyConnection}`) || !/^\d{1,15}$/.test(length)) return undefined;
  return { headers, contentType: headers["content-type"], contentLength: Number(length) };
}

/** Without blanks and tabs around: `trim` would take more than those. */
function trimBlanks(line: string, from: number): string {
  let start = from;
  let end = line.length;
  while (start < end && isBlank(line.charCodeAt(start))) start++;
  while (end > start && isBlank(line.charCodeAt(end - 1))) end--;
  return line.slice(start, end);
}

function isBlank(code: number): boolean {
  return code === space || code === 0x09;
}
