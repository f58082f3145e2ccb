import type { IncomingHttpHeaders } from "node:http";
import type { RequestFields } from "../server/exchange.ts";

/** node:http parses the longer heads, which are rare. */
const lineBytesMax = 16 * 1024;
const fieldsBytesMax = 8 * 1024;

export type ParseResult =
  /** A complete request head. */
  | "complete"
  /** The beginning of a head. */
  | "partial"
  /** Anything else. node:http must parse it. */
  | "unsupported";

export interface ParsedFields extends RequestFields {
  /** The length of the body; 0 if the request has no `Content-Length`. */
  readonly contentLength: number;
}

/**
 * Parses the heads of plain requests: a strict subset of HTTP/1.1 on which all parsers agree. Anything
 * unusual or invalid, or anything that changes the state of the connection, is `unsupported`; this parser
 * never rejects a request.
 */
export class HeadParser {
  method = "";
  /** Not decoded. */
  url = "";
  fields: ParsedFields = { headers: {}, contentType: undefined, contentLength: 0 };
  /** The offset just after the head. */
  end = 0;

  read(bytes: Buffer, at: number): ParseResult {
    const lineEnd = bytes.indexOf(carriageReturn, at);
    if (lineEnd < 0) return isStartOfLine(bytes, at) ? "partial" : "unsupported";
    if (lineEnd - at > lineBytesMax || !this.#readLine(bytes.toString("latin1", at, lineEnd)))
      return "unsupported";
    const blank = bytes.indexOf("\r\n\r\n", lineEnd, "latin1");
    if ((blank < 0 ? bytes.length : blank) - lineEnd > fieldsBytesMax) return "unsupported";
    if (blank < 0) return "partial";
    const fields = readFields(bytes.toString("latin1", lineEnd, blank));
    if (fields === undefined) return "unsupported";
    this.fields = fields;
    this.end = blank + 4;
    return "complete";
  }

  #readLine(line: string): boolean {
    const method = methods.find((name) => line.startsWith(name) && line.charCodeAt(name.length) === space);
    if (method === undefined || !line.endsWith(version)) return false;
    this.method = method;
    this.url = line.slice(method.length + 1, -version.length);
    return plainUrl.test(this.url);
  }
}

const carriageReturn = 0x0d;
const space = 0x20;
const version = " HTTP/1.1";
const methods = ["GET", "PUT", "POST", "DELETE", "HEAD"];
const plainUrl = /^\/[!-~]*$/;

/** Whether the bytes could be the beginning of a plain request. */
function isStartOfLine(bytes: Buffer, at: number): boolean {
  const start = bytes.toString("latin1", at, at + 16);
  return /^(GET|PUT|POST|DELETE|HEAD) \/v1\/k/.test(start) && bytes.length - at <= lineBytesMax;
}

const plainName = /^[!#$%&'*+\-.^_`|~0-9A-Za-z]+$/;
/** Also matches a line ending other than CRLF. */
const unsupportedCharacter = /[^\t\r\n\x20-\x7e\x80-\xff]|\r(?!\n)|(?<!\r)\n/;
/** These headers require an interim response or change how the body is framed. */
const unsupportedNames: ReadonlySet<string> = new Set(["expect", "transfer-encoding", "trailer"]);

/** Cache of header names, from the client's spelling to lower case, or to "" if the name is unsupported. */
const knownNames = new Map<string, string>();
const knownNamesMax = 256;

function nameOf(spelling: string): string {
  let name = knownNames.get(spelling);
  if (name === undefined) {
    const lower = spelling.toLowerCase();
    name = plainName.test(spelling) && !unsupportedNames.has(lower) ? lower : "";
    if (knownNames.size >= knownNamesMax) knownNames.clear();
    knownNames.set(spelling, name);
  }
  return name;
}

/**
 * @param text - the header lines, each preceded by CRLF
 * @returns undefined if the fast path does not support these headers
 */
export function readFields(text: string): ParsedFields | undefined {
  if (unsupportedCharacter.test(text)) return undefined;
  const headers: IncomingHttpHeaders = {};
  const [start, ...lines] = text.split("\r\n");
  if (start !== "") return undefined;
  for (const line of lines) {
    const colon = line.indexOf(":");
    const name = colon < 0 ? "" : nameOf(line.slice(0, colon));
    // Repeated headers are left to node:http, because each has its own rule for merging.
    if (name === "" || headers[name] !== undefined) return undefined;
    // node:http rejects a tab after the number.
    if (name === "content-length" && line.includes("\t")) return undefined;
    headers[name] = trimBlanks(line, colon + 1);
  }
  const { connection, "proxy-connection": proxyConnection, "content-length": length = "0" } = headers;
  if (/close/i.test(`${connection} ${proxyConnection}`) || !/^\d{1,15}$/.test(length)) return undefined;
  return { headers, contentType: headers["content-type"], contentLength: Number(length) };
}

/** Trims spaces and tabs only. `trim` would remove other characters too. */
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
