import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { parseSavedJson } from "./saved-json.ts";
import {
  decodeLines,
  decodePem,
  decodeText,
  lineLengthMax,
  type TextLine,
  textBytesMax,
} from "./saved-text.ts";

const encodings = {
  "UTF-8": (text: string) => Buffer.from(text),
  "UTF-16LE": (text: string) => Buffer.from(text, "utf16le"),
  "UTF-16BE": (text: string) => Buffer.from(text, "utf16le").swap16(),
};

async function* stream(chunks: Iterable<Uint8Array>): AsyncIterable<Uint8Array> {
  yield* chunks;
}

async function collect(chunks: Iterable<Uint8Array>, encoding?: string): Promise<TextLine[]> {
  const lines: TextLine[] = [];
  for await (const some of decodeLines("f", stream(chunks), encoding)) lines.push(...some);
  return lines;
}

describe.each(Object.entries(encodings))("%s", (name, encode) => {
  it("gives the same lines with any line ending and chunk size", async () => {
    // U+0A0D and U+0D0A have the bytes of CR and LF in UTF-16.
    const lines = ["a josé", "", "\u0a0d\u0d0a \u{1f600} \ufffd", " ", "z"];
    const want = [1, 3, 5].map((number) => ({ number, text: lines[number - 1] }));
    const ending = fc.constantFrom("\n", "\r\n", "\r");
    const mark = fc.constantFrom("\ufeff", name === "UTF-8" ? "" : "\ufeff");
    await fc.assert(
      fc.property(
        mark,
        ending,
        fc.boolean(),
        fc.integer({ min: 1, max: 9 }),
        async (bom, eol, ends, size) => {
          const bytes = encode(bom + lines.join(eol) + (ends ? eol : ""));
          const chunks = Array.from({ length: bytes.length }, (_, i) =>
            bytes.subarray(i * size, (i + 1) * size),
          );
          expect(await collect(chunks)).toEqual(want);
          expect(decodeText("f", bytes)).toBe(lines.join("\n"));
        },
      ),
    );
  });

  it.each(["", "\ufeff", "\ufeffa"])("reads the short file %j", (text) => {
    expect(decodeText("f", encode(text))).toBe(text.replace("\ufeff", ""));
  });

  it("reads concatenated files", () => {
    expect(decodeText("f", encode("\ufeffa\n\ufeffb\n"))).toBe("a\nb");
  });
});

it.each([
  {
    name: "Windows-1252",
    bytes: Buffer.from("a\r\n\r\njosé\r\n", "latin1"),
    want: "f, line 3: not UTF-8",
  },
  { name: "cut UTF-8", bytes: Buffer.from("a\né").subarray(0, -1), want: "f, line 2: not UTF-8" },
  {
    name: "cut UTF-16",
    bytes: Buffer.from("\ufeffa\nbc", "utf16le").subarray(0, -1),
    want: "f, line 2: not UTF-16",
  },
  {
    name: "half a surrogate pair",
    bytes: Buffer.from("\ufeffa\ud800b", "utf16le"),
    want: "f, line 1: not UTF-16",
  },
  {
    name: "UTF-16 appended to UTF-8",
    bytes: Buffer.concat([Buffer.from("abc\n"), Buffer.from("d\n", "utf16le")]),
    want: "f, line 2: a NUL character",
  },
  { name: "UTF-16LE without a mark", bytes: encodings["UTF-16LE"]("a,b"), want: "f, line 1: a NUL" },
  { name: "UTF-16BE without a mark", bytes: encodings["UTF-16BE"]("a,b"), want: "f, line 1: a NUL" },
  { name: "UTF-32LE", bytes: Uint8Array.of(0xff, 0xfe, 0, 0, 97, 0, 0, 0), want: "f, line 1: a NUL" },
  { name: "UTF-32BE", bytes: Uint8Array.of(0, 0, 0xfe, 0xff, 0, 0, 0, 97), want: "f, line 1: not UTF-8" },
  { name: "gzip", bytes: Uint8Array.of(0x1f, 0x8b, 8, 0), want: "f: is compressed with gzip" },
])("rejects $name with the file, the line and the cause", async ({ bytes, want }) => {
  expect(() => decodeText("f", bytes)).toThrow(want);
  await expect(collect([bytes])).rejects.toThrow(want);
});

it("counts the lines before an invalid byte, wherever the chunks end", async () => {
  const bytes = Buffer.concat([Buffer.from("é\r\n€\r\r\nab"), Buffer.of(0xff), Buffer.from("\nc")]);
  for (let at = 0; at < bytes.length; at++)
    await expect(collect([bytes.subarray(0, at), bytes.subarray(at)])).rejects.toThrow(
      "f, line 4: not UTF-8",
    );
});

it("accepts any encoding in a comment only", () => {
  expect(decodeText("f", Buffer.from("a # josé\r\nb", "latin1"), /#/)).toBe("a # jos\ufffd\nb");
  expect(decodeText("f", Buffer.from("\ufeffé # é", "utf16le"), /#/)).toBe("é # é");
  for (const text of ["josé # a", "# josé\rjosé"])
    expect(() => decodeText("f", Buffer.from(text, "latin1"), /#/)).toThrow("not UTF-8");
  expect(() => decodeText("f", Buffer.from("a # b", "utf16le"), /#/)).toThrow("a NUL character");
});

it("decodes a named encoding, unless the file has a byte order mark", async () => {
  const read = async (bytes: Uint8Array, encoding: string) => (await collect([bytes], encoding))[0]?.text;
  expect(await read(Buffer.of(0x80, 0xe9), "windows-1252")).toBe("€é");
  expect(await read(Buffer.from("é€", "utf16le"), "utf-16le")).toBe("é€");
  expect(await read(Buffer.from("\ufeffé€", "utf16le"), "windows-1252")).toBe("é€");
});

it("limits a whole file and a line", async () => {
  expect(() => decodeText("f", new Uint8Array(textBytesMax + 1))).toThrow("limit of 16 MiB");
  const chunk = Buffer.alloc(2 ** 20, "a");
  const chunks = Array.from({ length: lineLengthMax / chunk.length + 1 }, () => chunk);
  await expect(collect(chunks)).rejects.toThrow("f, line 1: longer than the limit of 128 MiB");
});

it("normalizes PEM, and rejects other formats", () => {
  const pem = "-----BEGIN X-----\nAA==\n-----END X-----\n";
  expect(decodePem("f", encodings["UTF-16LE"](`\ufeff${pem.replaceAll("\n", " \r\n  ")}`)).trim()).toBe(
    pem.trim(),
  );
  expect(decodePem("f", Buffer.from(`name: josé\n${pem}`, "latin1"))).toContain(pem);
  expect(() => decodePem("f", Uint8Array.of(0x30, 0x82, 1, 0))).toThrow("convert DER");
  expect(() => decodePem("f", Buffer.from("AA==\n"))).toThrow("f: is not PEM");
});

it.each([
  ['{\n "a": "secret",\n}', "f, line 3: not JSON at column 1"],
  ['{\n // secret\n "a": 1}', "f, line 2: not JSON at column 2"],
  ['{"a": "C:\\secret"}', "f, line 1: not JSON at column 11"],
  ['{"a": 1\n "b": "secret"}', "f, line 2: not JSON at column 2"],
  ["{}\n{}", "f, line 2: not JSON at column 1"],
  ["{\n\n \"a\": 'secret'}", "not JSON"],
  ['{"a": “secret”}', "not JSON"],
  ['{"a": secret}', "not JSON"],
])("rejects the JSON %j without quoting it", (text, want) => {
  expect(() => parseSavedJson("f", text)).toThrow(want);
  expect(() => parseSavedJson("f", text)).not.toThrow("secret");
});
