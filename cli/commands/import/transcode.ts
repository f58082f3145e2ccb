/** Reads a file that is not in UTF-8 or UTF-16, for `--encoding`. @module */
import { decodeChunks } from "#runtime";
import type { Notes } from "./source.ts";
import { type PeekedInput, peek } from "./unpack.ts";

const byteOrderMark = /^(?:\xef\xbb\xbf|\xff\xfe|\xfe\xff)/;

/**
 * Converts the input to UTF-8. A byte order mark overrides the encoding, as in the Encoding Standard.
 * @throws TextError
 */
export async function transcoded(input: PeekedInput, label: string, notes: Notes): Promise<PeekedInput> {
  const { name, head } = input;
  if (byteOrderMark.test(head.toString("latin1", 0, 3))) return input;
  const { encoding } = new TextDecoder(label);
  if (encoding !== "utf-8" && looksLikeUtf8(head))
    notes.warn(`${name} looks like UTF-8, whose characters --encoding ${label} changes`);
  async function* chunks(): AsyncIterable<Uint8Array> {
    for await (const text of decodeChunks(name, input.chunks, encoding)) yield Buffer.from(text);
  }
  return await peek({ name, chunks: chunks() });
}

/** Text in another encoding is almost never valid UTF-8, unless it is all ASCII. */
function looksLikeUtf8(head: Uint8Array): boolean {
  // The head may end inside a character.
  const text = new TextDecoder().decode(head, { stream: true });
  return /\P{ASCII}/u.test(text) && !text.includes("\ufffd");
}
