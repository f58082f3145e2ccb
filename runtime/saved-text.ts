/**
 * The one reader of text that people save: configuration, tokens, credentials, imports and backups. A byte
 * order mark selects the encoding, as in the Encoding Standard; without one it is the caller's, or UTF-8.
 * Invalid bytes outside comments are never replaced, because that would turn different keys into the same
 * one. Lines may end in LF, CRLF or CR. The caller does the I/O.
 *
 * This file is the entry `#runtime/text`, so that programs that read no text do not load the decoders.
 * @module
 */
import { getBOMEncoding, legacyHookDecode, TextDecoder } from "@exodus/bytes/encoding-lite.js";
import { TextError } from "./text-error.ts";

/** Limit of a file that is read in one piece. */
export const textBytesMax: number = 16 * 2 ** 20;
/** Limit of a line, in UTF-16 code units. The largest value, fully escaped in JSON, takes 48 Mi of them. */
export const lineLengthMax: number = 128 * 2 ** 20;

const markBytesMax = 3;
const lineEnding = /\r\n?|\n/;

/** A file is not text in the encoding in which it is read. */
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
  checkSize(file, bytes);
  const checked = comment === undefined ? bytes : withValidComments(bytes, comment);
  const text = new FileDecoder(file, checked).decode(checked, { stream: false });
  return text.split(lineEnding).map(withoutMark).join("\n").replace(/\n$/, "");
}

/** Replaces the invalid bytes of a file, provided that all of them are in comments. */
function withValidComments(bytes: Uint8Array, comment: RegExp): Uint8Array {
  const text = legacyHookDecode(bytes);
  const isUsable = (line: string): boolean => {
    const invalidAt = line.indexOf("\ufffd");
    return invalidAt < 0 || comment.test(line.slice(0, invalidAt));
  };
  return text.split(lineEnding).every(isUsable) ? new TextEncoder().encode(text) : bytes;
}

/**
 * Decodes a PEM file. OpenSSL skips text outside the blocks and validates the text inside, so no byte is
 * rejected here.
 * @throws TextError if the file has no PEM block, which Node would accept as an empty list of authorities
 */
export function decodePem(file: string, bytes: Uint8Array): string {
  checkSize(file, bytes);
  const lines = legacyHookDecode(bytes).trim().split(lineEnding);
  const text = lines.map((line) => line.trim()).join("\n");
  if (/^-----BEGIN /m.test(text)) return `${text}\n`;
  const advice = "convert DER or PKCS#12 to PEM, and save it as UTF-8";
  throw new TextError(file, undefined, `is not PEM, because no line starts with -----BEGIN: ${advice}`);
}

/**
 * Decodes the first bytes of a file, which may end inside a character.
 * @throws TextError
 */
export function decodeHead(file: string, head: Uint8Array, encoding?: string): string {
  return new FileDecoder(file, head, encoding).decode(head, { stream: true });
}

/**
 * Decodes a stream for a parser that finds the ends of records itself. Line endings stay as they are, and a
 * line may have any length.
 * @param encoding - a label of the Encoding Standard
 * @throws TextError
 */
export async function* decodeChunks(
  file: string,
  chunks: AsyncIterable<Uint8Array>,
  encoding?: string,
): AsyncIterable<string> {
  let decoder: FileDecoder | undefined;
  // A pipe may deliver a byte order mark in pieces.
  let head: Uint8Array = new Uint8Array(0);
  for await (const chunk of chunks) {
    if (decoder !== undefined) {
      yield decoder.decode(chunk, { stream: true });
      continue;
    }
    head = head.length === 0 ? chunk : Uint8Array.from([...head, ...chunk]);
    if (head.length < markBytesMax) continue;
    decoder = new FileDecoder(file, head, encoding);
    yield decoder.decode(head, { stream: true });
    head = new Uint8Array(0);
  }
  decoder ??= new FileDecoder(file, head, encoding);
  yield decoder.decode(head, { stream: false });
}

/**
 * Decodes a stream of any length. Yields the lines that each chunk completes, without the blank ones.
 * @throws TextError
 */
export async function* decodeLines(
  file: string,
  chunks: AsyncIterable<Uint8Array>,
  encoding?: string,
): AsyncIterable<readonly TextLine[]> {
  let number = 1;
  let unfinished = "";
  for await (const text of decodeChunks(file, chunks, encoding)) {
    const [first = "", ...others] = text.split(lineEnding);
    if (unfinished.length + first.length > lineLengthMax)
      throw new TextError(file, number, `longer than the limit of ${lineLengthMax / 2 ** 20} MiB`);
    const texts = [unfinished + first, ...others];
    unfinished = texts.pop() ?? "";
    yield* nonBlank(texts, number);
    number += texts.length;
  }
  yield* nonBlank([unfinished], number);
}

function* nonBlank(texts: readonly string[], firstNumber: number): Iterable<readonly TextLine[]> {
  const lines = texts
    .map((text, i) => ({ number: firstNumber + i, text: withoutMark(text) }))
    .filter(({ text }) => text.trim() !== "");
  if (lines.length > 0) yield lines;
}

/** Concatenated files have a byte order mark at the start of a later line. */
function withoutMark(line: string): string {
  return line.startsWith("\ufeff") ? line.slice(1) : line;
}

function checkSize(file: string, bytes: Uint8Array): void {
  if (bytes.length > textBytesMax)
    throw new TextError(file, undefined, `larger than the limit of ${textBytesMax / 2 ** 20} MiB`);
}

/** A strict decoder whose errors name the file and the line. */
class FileDecoder {
  readonly #file: string;
  readonly #decoder: InstanceType<typeof TextDecoder>;
  #line = 1;
  /** A CR at the end of a chunk waits for the next chunk, so that a CRLF counts as one line ending. */
  #heldReturn = "";

  constructor(file: string, head: Uint8Array, encoding = "utf-8") {
    if (head[0] === 0x1f && head[1] === 0x8b)
      throw new TextError(file, undefined, "is compressed with gzip: decompress it first");
    this.#file = file;
    this.#decoder = new TextDecoder(getBOMEncoding(head) ?? encoding, { fatal: true });
  }

  decode(bytes: Uint8Array, options: { readonly stream: boolean }): string {
    const text = this.#heldReturn + this.#decodeStrictly(bytes, options);
    // These encodings pass as valid UTF-8 or UTF-16, but would be misread.
    if (text.includes("\0"))
      throw this.#error(text, "\0", "a NUL character, as in binary data, UTF-32, or UTF-16 without its mark");
    this.#heldReturn = options.stream && text.endsWith("\r") ? "\r" : "";
    const released = text.slice(0, text.length - this.#heldReturn.length);
    this.#line = this.#lineAfter(released);
    return released;
  }

  #decodeStrictly(bytes: Uint8Array, options: { readonly stream: boolean }): string {
    try {
      return this.#decoder.decode(bytes, options);
    } catch {
      const { encoding } = this.#decoder;
      // A lossy decoding shows the line. The chunk may start inside a valid character.
      const lossy = new TextDecoder(encoding).decode(bytes).replace(/^\ufffd+/, "");
      throw this.#error(this.#heldReturn + lossy, "\ufffd", `not ${encoding.replace("utf", "UTF")}`);
    }
  }

  #error(text: string, character: string, cause: string): EncodingError {
    const line = this.#lineAfter(text.slice(0, Math.max(0, text.indexOf(character))));
    return new EncodingError(this.#file, line, `${cause}: save the file as UTF-8`);
  }

  #lineAfter(text: string): number {
    return this.#line + text.split(lineEnding).length - 1;
  }
}
