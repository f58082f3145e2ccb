import * as fc from "fast-check";
import { expect, it } from "vitest";
import type { ScannedItem } from "#router/routing";
import { base64OfBytes, jsonOfBytes } from "../../request/byte-values.ts";
import { headFields } from "../results.ts";
import { type ItemFormat, itemLines } from "./item-writer.ts";

function expectJson(items: readonly ScannedItem[], format: ItemFormat): void {
  const json = format.isBase64 ? base64OfBytes : jsonOfBytes;
  const lines = items.map(({ key, stored }) => {
    const value = format.keysOnly ? undefined : json(stored.value);
    return `${JSON.stringify({ key: json(key), value, ...headFields(stored) })}\n`;
  });
  expect(itemLines(items, format).toString("latin1")).toBe(Buffer.from(lines.join("")).toString("latin1"));
}

it("writes each byte, at each position of a word, as JSON.stringify does (R40)", () => {
  const items = Array.from({ length: 256 * 7 }, (_, i) => {
    const value = Buffer.from(" !#[]~a");
    value[i >> 8] = i & 255;
    return { key: value, stored: { value, revision: 17e14 - 1_000 + i, contentType: "" } };
  });
  expectJson(items, { keysOnly: false, isBase64: false });
});

it("writes any items as JSON.stringify does, however much their escapes add (R40)", async () => {
  const text = fc.oneof(fc.string({ unit: "binary" }), fc.string({ unit: "binary-ascii", size: "large" }));
  const bytes = fc.oneof(
    fc.uint8Array({ size: "medium" }),
    text.map((one) => Buffer.from(one)),
  );
  const stored = fc.record(
    {
      value: bytes,
      revision: fc.maxSafeNat(),
      contentType: fc.constantFrom("", "text/plain", 'a; b="é"'),
      expiresMs: fc.nat(),
    },
    { requiredKeys: ["value", "revision", "contentType"] },
  );
  const format = fc.record({ keysOnly: fc.boolean(), isBase64: fc.boolean() });
  await fc.assert(fc.property(fc.array(fc.record({ key: bytes, stored })), format, expectJson));
});
