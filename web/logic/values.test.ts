import * as fc from "fast-check";
import { expect, it } from "vitest";
import { boundText, prefixSteps, rangeText, visible } from "./keys.ts";
import {
  becomesPermanent,
  draftOf,
  encodeDraft,
  formatsOf,
  jsonWarningOf,
  shownBytesMax,
  viewOf,
} from "./values.ts";

const utf8 = (text: string): Uint8Array => new TextEncoder().encode(text);

it.each([
  ['{"a":1}', "text/plain", "text"],
  ["[1]", "Application/LD+JSON; charset=utf-8", "json"],
  ["[1]", "application/json-seq", "text"],
  ["12", "application/json", "json"],
  ["12", "text/plain", "text"],
  ["{broken", "application/json", "text"],
  ["a\r\nb", "text/plain", "hex"],
  ["a\0b", "text/plain", "hex"],
])("%j as %s is shown as %s", (text, contentType, format) => {
  expect(formatsOf(utf8(text), contentType)[0]).toBe(format);
});

it("saving an unchanged draft stores the same bytes", async () => {
  const values = fc.oneof(
    fc.uint8Array(),
    fc.string({ unit: fc.constantFrom(..."a é😀\r\n\t\0\ufeff") }).map(utf8),
    fc.json().map(utf8),
  );
  await fc.assert(
    fc.property(values, (value) => {
      for (const format of formatsOf(value, "application/json"))
        expect(encodeDraft(draftOf(value, format), format)).toEqual(value);
    }),
    { numRuns: 40, examples: [[utf8("\ufeffa")]] },
  );
});

it("indents JSON without rounding a number or touching a string", () => {
  expect(viewOf(utf8('{"id":12345678901234567890, "s":"a,\\"{ ","e":[ ],"l":[1]}'), "json")).toBe(
    '{\n  "id": 12345678901234567890,\n  "s": "a,\\"{ ",\n  "e": [],\n  "l": [\n    1\n  ]\n}',
  );
});

it("shows bytes as a dump, and only the start of a large value", () => {
  expect(viewOf(Uint8Array.of(0x41, 0xff), "hex")).toMatch(/^000000 {2}41 ff +A\.$/);
  expect(viewOf(utf8("x".repeat(2 * shownBytesMax)), "text")).toHaveLength(shownBytesMax);
});

it("rejects a draft that is not in its format", () => {
  expect([
    encodeDraft("4", "hex"),
    encodeDraft("zz", "hex"),
    encodeDraft("{", "json"),
    encodeDraft("\ud800", "text"),
  ]).toEqual(Array(4).fill(expect.any(String)));
});

it("notices that an overwrite would outlive the TTL or lease of the key", () => {
  const [timed, leased] = [{ expires: new Date(0) }, { lease: "a" }];
  expect([becomesPermanent(timed, null), becomesPermanent(leased, {})]).toEqual([true, true]);
  expect([becomesPermanent(timed, leased), becomesPermanent({}, null)]).toEqual([false, false]);
});

it("escapes what a key could hide", () => {
  expect(visible("é/a\n\u202e\udcff\\x0a")).toBe("é/a\\x0a\\u{202e}\\xff\\\\x0a");
});

it("names the bounds of a shard", () => {
  expect(rangeText({ start: "00f0", end: "" }, { partition: "hash", slots: 256 })).toBe("slots 240–255");
  expect(rangeText({ start: "", end: "0001" }, { partition: "hash", slots: 256 })).toBe("slot 0");
  expect(boundText("6dff", "start", { partition: "range" })).toBe("“m\\xff”");
  expect(prefixSteps("a/b:c").map(({ prefix }) => prefix)).toEqual(["a/", "a/b:", "a/b:c"]);
});

it.each([
  ["[main]", "text/plain", false],
  ["on", "application/json", true],
  ["on", "text/plain", false],
  ['{"a":1}', "", false],
])("the editor warns of invalid JSON: %s as %s", (text, contentType, isWarned) => {
  expect(jsonWarningOf(new TextEncoder().encode(text), contentType) !== undefined).toBe(isWarned);
});
