import fc from "fast-check";
import { describe, expect, it } from "vitest";
import { parseSavedJson } from "./saved-json.ts";
import {
  decodeLines,
  decodePem,
  decodeText,
  lineBytesMax,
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

async function collect(chunks: Iterable<Uint8Array>, lines: TextLine[] = []): Promise<TextLine[]> {
  for await (const some of decodeLines("f", stream(chunks))) lines.push(...some);
  return lines;
}

describe.each(Object.entries(encodings))("%s", (_name, encode) => {
  it("gives the same lines with any byte order mark, line ending and chunk size", async () => {
    // U+0A0D and U+0D0A have the bytes of CR and LF in UTF-16.
    const lines = ["a josé", "", "\u0a0d\u0d0a \u{1f600} \ufffd", " ", "z"];
    const want = [1, 3, 5].map((number) => ({ number, text: lines[number - 1] }));
    const ending = fc.constantFrom("\n", "\r\n", "\r");
    const mark = fc.constantFrom("", "\ufeff");
    await fc.assert(
      fc.asyncProperty(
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

  it.each(["", "\ufeff", "a", "\ufeffa"])("reads the short file %j", (text) => {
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
    want: "f, line 3: not UTF-8 at column 4",
  },
  { name: "cut UTF-8", bytes: Buffer.from("a\né").subarray(0, -1), want: "f, line 2: not UTF-8" },
  {
    name: "cut UTF-16",
    bytes: Buffer.from("a\nbc", "utf16le").subarray(0, -1),
    want: "f, line 2: not UTF-16",
  },
  { name: "half a surrogate pair", bytes: Buffer.from("a\ud800b", "utf16le"), want: "f, line 1: not UTF-16" },
  {
    name: "UTF-16 appended to UTF-8",
    bytes: Buffer.concat([Buffer.from("abc\n"), Buffer.from("d\n", "utf16le")]),
    want: "f, line 2: a NUL character",
  },
  { name: "UTF-32", bytes: Uint8Array.of(0xff, 0xfe, 0, 0, 97, 0, 0, 0), want: "f, line 1: UTF-32" },
  { name: "gzip", bytes: Uint8Array.of(0x1f, 0x8b, 8, 0), want: "f: is compressed with gzip" },
])("rejects $name with the file, the line and the cause", async ({ bytes, want }) => {
  expect(() => decodeText("f", bytes)).toThrow(want);
  await expect(collect([bytes])).rejects.toThrow(want);
});

it("yields the lines before a bad one", async () => {
  const lines: TextLine[] = [];
  await expect(collect([Buffer.from("abc\né\n", "latin1")], lines)).rejects.toThrow("line 2");
  expect(lines).toEqual([{ number: 1, text: "abc" }]);
});

it("accepts any encoding in a comment only", () => {
  expect(decodeText("f", Buffer.from("a # josé", "latin1"), /#/)).toMatch(/^a # jos/);
  expect(() => decodeText("f", Buffer.from("josé # a", "latin1"), /#/)).toThrow("not UTF-8");
});

it("limits a whole file and a line", async () => {
  expect(() => decodeText("f", new Uint8Array(textBytesMax + 1))).toThrow("limit of 16 MiB");
  const chunk = Buffer.alloc(2 ** 20, "a");
  const chunks = Array.from({ length: lineBytesMax / chunk.length + 1 }, () => chunk);
  await expect(collect(chunks)).rejects.toThrow("f, line 1: longer than the limit of 128 MiB");
});

it("normalizes PEM, and rejects other formats", () => {
  const pem = "-----BEGIN X-----\nAA==\n-----END X-----\n";
  expect(decodePem("f", encodings["UTF-16LE"](`\ufeff${pem.replaceAll("\n", " \r\n  ")}`)).trim()).toBe(
    pem.trim(),
  );
  expect(decodePem("f", Buffer.from(`name: josé\n${pem}`, "latin1"))).toContain(pem);
  expect(() => decodePem("f", Uint8Array.of(0x30, 0x82, 1, 0))).toThrow("f: is binary (DER");
  expect(() => decodePem("f", Buffer.from("AA==\n"))).toThrow("f: is not PEM");
});

it.each([
  ['{\n "a": "secret",\n}', "line 3: not JSON at column 1: remove the comma"],
  ['{\n // secret\n "a": 1}', "line 2: not JSON at column 2: JSON has no comments"],
  ["{\n\n \"a\": 'secret'}", "line 3: not JSON at column 7: strings need straight double quotes"],
  ['{"a": “secret”}', "line 1: not JSON at column 7: strings need straight double quotes"],
  ['{"a": "C:\\secret"}', "line 1: not JSON at column 11: write a backslash"],
  ['{"a": "C:\\users"}', "line 1: not JSON at column 12: write a backslash"],
  ['{"a":\u00a01}', "line 1: not JSON at column 6: unexpected character U+00A0"],
  ['{"a": 1\n "b": "secret"}', "line 2: not JSON at column 2: unexpected character;"],
  [
    '{"a": true, "b": -1.5e3, "c": "\\u00e9",\n"d": secret}',
    "line 2: not JSON at column 6: unexpected character;",
  ],
  ['{"a": "secret\n}', "line 1: not JSON at column 14: the line ends inside"],
  ['{"a":\n[1', "line 2: not JSON at column 3: it ends before"],
  ["{}\n{}", "line 2: not JSON at column 1: text follows"],
])("locates the error in %j without quoting the text", (text, want) => {
  expect(() => parseSavedJson("f", text)).toThrow(`f, ${want}`);
  expect(() => parseSavedJson("f", text)).not.toThrow("secret");
});
