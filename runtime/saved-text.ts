/**
 * The one reader of text that people save: configuration, tokens, credentials, imports and backups. It
 * accepts UTF-8 and UTF-16, with or without a byte order mark, and LF, CRLF or CR line endings. It never
 * replaces bytes that it cannot decode, because that would turn different keys into the same one. The caller
 * does the I/O.
 * @module
 */

/** Limit of a file that is read in one piece. */
export const textBytesMax: number = 16 * 2 ** 20;
/** Limit of a line. The largest value, fully escaped in JSON and saved as UTF-16, takes 96 MiB. */
export const lineBytesMax: number = 128 * 2 ** 20;

/**
 * A file cannot be used. The message names the file, the line and the cause, and never quotes a possible
 * secret.
 */
export class TextError extends Error {
  constructor(file: string, line: number | undefined, cause: string) {
    super(`${file}${line === undefined ? "" : `, line ${line}`}: ${cause}`);
  }
}

/** A file has bytes that are invalid in the encoding in which it is read. */
export class EncodingError extends TextError {}

/** A line without its ending. */
export interface TextLine {
  /** The line's number, counted from 1 as in an editor. */
  readonly number: number;
  readonly text: string;
}

/**
 * Decodes a whole file.
 * @param file - the name for error messages
 * @param comment - matches where a comment starts in a line; a comment may be in any encoding
 * @returns the text, with LF between lines and none after the last
 * @throws TextError
 */
export function decodeText(file: string, bytes: Uint8Array, comment?: RegExp): string {
  if (bytes.length > textBytesMax)
    throw new TextError(file, undefined, `larger than the limit of ${textBytesMax / 2 ** 20} MiB`);
  const decoder = new LineDecoder(file, comment);
  return [...decoder.push(bytes), ...decoder.end()].map(({ text }) => text).join("\n");
}

/**
 * Decodes a PEM file. OpenSSL skips text outside the blocks and validates the text inside, so no byte is
 * rejected here.
 * @throws TextError if the file has no PEM block, which Node would accept as an empty list of authorities
 */
export function decodePem(file: string, bytes: Uint8Array): string {
  // The tags of a DER sequence of at least 128 bytes.
  if (bytes[0] === 0x30 && (bytes[1] === 0x81 || bytes[1] === 0x82))
    throw new TextError(file, undefined, "is binary (DER or PKCS#12): convert it to PEM");
  const text = decodeText(file, bytes, /^/).replaceAll(/^[ \t]+|[ \t]+$/gm, "");
  if (/^-----BEGIN /m.test(text)) return `${text}\n`;
  throw new TextError(file, undefined, "is not PEM: no line starts with -----BEGIN");
}

/**
 * Decodes a stream of any length. Yields the lines that each chunk completes, without the blank ones.
 * @throws TextError at the first bad line, after yielding all lines before it
 */
export async function* decodeLines(
  file: string,
  chunks: AsyncIterable<Uint8Array>,
): AsyncIterable<readonly TextLine[]> {
  const decoder = new LineDecoder(file);
  for await (const chunk of chunks) yield* nonBlank(decoder.push(chunk));
  yield* nonBlank(decoder.end());
}

function* nonBlank(lines: Iterable<TextLine>): Iterable<readonly TextLine[]> {
  const kept: TextLine[] = [];
  try {
    for (const line of lines) if (line.text.trim() !== "") kept.push(line);
  } catch (error) {
    yield kept;
    throw error;
  }
  if (kept.length > 0) yield kept;
}

type Encoding = "utf-8" | "utf-16le" | "utf-16be";

const lineFeed = 10;
const carriageReturn = 13;
/** Bytes that identify the encoding. */
const signatureBytes = 4;
const advice = "save the file as UTF-8";
const nulCause = `a NUL character, as in binary data or a mix of UTF-8 and UTF-16: ${advice}`;

/**
 * Without a byte order mark, UTF-16 shows in the zero byte of the first character, which is ASCII in all our
 * formats.
 * @throws TextError if these first bytes of a file are not text
 */
export function encodingOf(file: string, [first, second, third, fourth]: Uint8Array): Encoding {
  if (first === 0x1f && second === 0x8b)
    throw new TextError(file, undefined, "is compressed with gzip: decompress it first");
  const isLittle = (first === 0xff && second === 0xfe) || (first !== 0 && second === 0);
  const isBig = (first === 0xfe && second === 0xff) || (first === 0 && second !== undefined);
  if ((isLittle && third === 0 && fourth === 0) || (first === 0 && second === 0))
    throw new TextError(file, 1, `UTF-32 or binary data: ${advice}`);
  return isLittle ? "utf-16le" : isBig ? "utf-16be" : "utf-8";
}

function undecodable(encoding: string, where = ""): string {
  if (encoding === "utf-8") return `not UTF-8${where}, perhaps Windows-1252 ("ANSI"): ${advice}`;
  return encoding.startsWith("utf-16")
    ? `not UTF-16${where}, although the file starts as UTF-16: ${advice}`
    : `not ${encoding}${where}: ${advice}`;
}

/**
 * Decodes a stream for a parser that finds the ends of records itself. Line endings stay as they are, and a
 * line may have any length.
 * @param encoding - any that `TextDecoder` knows
 * @throws TextError
 */
export async function* decodeChunks(
  file: string,
  chunks: AsyncIterable<Uint8Array>,
  encoding: string,
): AsyncIterable<string> {
  const decoder = new TextDecoder(encoding, { fatal: true });
  let line = 1;
  const lineAt = (text: string, at: number): number => line + text.slice(0, at).split("\n").length - 1;
  const decode = (chunk?: Uint8Array): string => {
    try {
      return decoder.decode(chunk, { stream: chunk !== undefined });
    } catch {
      // The chunk may start inside a valid character.
      const text = new TextDecoder(encoding).decode(chunk).replace(/^\ufffd+/, "");
      const at = Math.max(0, text.indexOf("\ufffd"));
      throw new EncodingError(file, lineAt(text, at), undecodable(encoding));
    }
  };
  for await (const chunk of chunks) {
    const text = decode(chunk);
    if (text.includes("\0")) throw new TextError(file, lineAt(text, text.indexOf("\0")), nulCause);
    line = lineAt(text, text.length);
    yield text;
  }
  yield decode();
}

class LineDecoder {
  readonly #file: string;
  readonly #comment: RegExp | undefined;
  #encoding: Encoding | undefined;
  /** Removes a byte order mark from the start of every line, where concatenated files have one. */
  #decoder = new TextDecoder("utf-8", { fatal: true });
  /** Bytes not yet scanned: an incomplete signature, or half a code unit. */
  #unscanned: Uint8Array = new Uint8Array(0);
  /** The scanned bytes of the current line. */
  #pieces: Uint8Array[] = [];
  #lineBytes = 0;
  #number = 1;
  #isAfterReturn = false;

  constructor(file: string, comment?: RegExp) {
    this.#file = file;
    this.#comment = comment;
  }

  *push(chunk: Uint8Array): Iterable<TextLine> {
    this.#unscanned = joined([this.#unscanned, chunk]);
    if (this.#encoding !== undefined || this.#unscanned.length >= signatureBytes) yield* this.#scan();
  }

  *end(): Iterable<TextLine> {
    yield* this.#scan();
    this.#append(this.#unscanned);
    if (this.#lineBytes > 0) yield this.#takeLine();
  }

  *#scan(): Iterable<TextLine> {
    const bytes = this.#unscanned;
    const encoding = this.#encoding ?? this.#detect(bytes);
    const width = encoding === "utf-8" ? 1 : 2;
    const end = bytes.length - (bytes.length % width);
    let start = 0;
    // The whole lines after the first, which may have begun in an earlier chunk, are tried together.
    let mayBePlain = encoding === "utf-8";
    while (start < end) {
      const at = nextBreak(bytes, start, end, encoding);
      const unit = at < end ? unitAt(bytes, at, encoding) : undefined;
      const endsCrLf = this.#isAfterReturn && at === start && unit === lineFeed;
      this.#isAfterReturn = unit === carriageReturn;
      this.#append(bytes.subarray(start, at));
      if (unit !== undefined && !endsCrLf) yield this.#takeLine();
      start = at + width;
      if (!mayBePlain || unit !== lineFeed) continue;
      mayBePlain = false;
      const last = bytes.lastIndexOf(lineFeed);
      const lines = last < start ? undefined : plainLines(bytes.subarray(start, last));
      if (lines === undefined) continue;
      for (const text of lines) yield { number: this.#number++, text };
      start = last + 1;
    }
    this.#unscanned = bytes.subarray(end);
  }

  #detect(start: Uint8Array): Encoding {
    this.#encoding = encodingOf(this.#file, start);
    this.#decoder = new TextDecoder(this.#encoding, { fatal: true });
    return this.#encoding;
  }

  #append(piece: Uint8Array): void {
    this.#lineBytes += piece.length;
    if (this.#lineBytes > lineBytesMax)
      throw this.#error(`longer than the limit of ${lineBytesMax / 2 ** 20} MiB`);
    this.#pieces.push(piece);
  }

  #takeLine(): TextLine {
    const text = this.#decode(joined(this.#pieces));
    if (text.includes("\0")) throw this.#error(nulCause);
    this.#pieces = [];
    this.#lineBytes = 0;
    return { number: this.#number++, text };
  }

  #decode(bytes: Uint8Array): string {
    try {
      return this.#decoder.decode(bytes);
    } catch {
      const text = new TextDecoder(this.#encoding).decode(bytes);
      const at = text.indexOf("\ufffd");
      if (this.#comment?.test(text.slice(0, at)) === true) return text;
      const cause = undecodable(this.#decoder.encoding, ` at column ${at + 1}`);
      throw new EncodingError(this.#file, this.#number, cause);
    }
  }

  #error(cause: string): TextError {
    return new TextError(this.#file, this.#number, cause);
  }
}

const plainDecoder = new TextDecoder("utf-8", { ignoreBOM: true });

/**
 * Decodes lines of UTF-8 in one call, which is several times cheaper than a call for each.
 * @returns undefined if one may be invalid or too long, or has a CR or a byte order mark
 */
function plainLines(bytes: Uint8Array): readonly string[] | undefined {
  if (bytes.length > lineBytesMax) return undefined;
  const text = plainDecoder.decode(bytes);
  const isPlain = ["\r", "\0", "\ufeff", "\ufffd"].every((special) => !text.includes(special));
  return isPlain ? text.split("\n") : undefined;
}

/** @returns the offset of the next CR or LF, or `end` */
function nextBreak(bytes: Uint8Array, start: number, end: number, encoding: Encoding): number {
  const width = encoding === "utf-8" ? 1 : 2;
  for (let at = start; at < end; at += width) {
    const unit = width === 1 ? bytes[at] : unitAt(bytes, at, encoding);
    if (unit === lineFeed || unit === carriageReturn) return at;
  }
  return end;
}

function unitAt(bytes: Uint8Array, at: number, encoding: Encoding): number {
  const first = bytes[at] ?? 0;
  if (encoding === "utf-8") return first;
  const second = bytes[at + 1] ?? 0;
  return encoding === "utf-16le" ? first | (second << 8) : (first << 8) | second;
}

/** Copies only if more than one piece has bytes. */
function joined(pieces: readonly Uint8Array[]): Uint8Array {
  const filled = pieces.filter(({ length }) => length > 0);
  if (filled.length <= 1) return filled[0] ?? new Uint8Array(0);
  const all = new Uint8Array(filled.reduce((sum, { length }) => sum + length, 0));
  let at = 0;
  for (const piece of filled) {
    all.set(piece, at);
    at += piece.length;
  }
  return all;
}
