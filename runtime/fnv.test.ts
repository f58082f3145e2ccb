import { expect, it } from "vitest";
import { fnv1a, fnv1aText } from "./fnv.ts";

it.each([
  ["", 0x811c9dc5],
  ["a", 0xe40c292c],
  ["foobar", 0xbf9cf968],
])("matches the published FNV-1a value of %j", (text, hash) => {
  expect(fnv1aText(text)).toBe(hash);
  expect(fnv1a(Buffer.from(text)) >>> 0).toBe(hash);
  expect(fnv1a(Buffer.from(`<${text}>`), 1, 1 + text.length) >>> 0).toBe(hash);
});
