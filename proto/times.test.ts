import * as fc from "fast-check";
import { expect, it } from "vitest";
import { formatTime, parseTime, timeMicrosMax } from "./times.ts";

const noon = Date.UTC(2026, 2, 1, 12) * 1_000;

it.each([
  [String(noon + 7), noon + 7],
  ["2026-03-01T12:00:00Z", noon],
  ["2026-03-01 12:00:00.5z", noon + 500_000],
  ["2026-03-01T12:00:00.000001999Z", noon + 1],
  ["2026-03-01T13:30:00+01:30", noon],
  ["2026-03-01T13:00:00 01:00", noon],
  ["2026-03-01T07:00:00-05:00", noon],
  ["2026-03-01T12:00Z", noon],
  ["2026-03-01T12:00:00+0000", noon],
  ["2026-03-01 13:30 +0130", noon],
  ["2026-03-01 07:00:00-05", noon],
  ["2026-03-01 12:00 UTC", noon],
  ["2026-03-01T12:00:00gmt", noon],
  ["2026-03-01 12:00:00.25 +0000 UTC", noon + 250_000],
  ["2026-03-01T12:00:00,5+00:00", noon + 500_000],
])("parses %s", (text, micros) => {
  expect(parseTime(text)).toBe(micros);
});

it.each([
  ["", "expected a time"],
  ["-5", "expected a time"],
  ["yesterday", "expected a time"],
  ["0", "not seconds or milliseconds"],
  ["1772366400000", "not seconds or milliseconds"],
  ["1772366400000000000", "not nanoseconds"],
  ["2026-03-01", "a time and a zone"],
  ["2026-03-01T12:00:00", "a time and a zone"],
  ["2026-03-01 12:00", "a time and a zone"],
  ...[" CST", " UTC+1", "+0100 UTC", "+1", "+130", " 0100", " 13:00", " pm UTC", ".5Z", "Z "].map((end) => [
    `2026-03-01 12:00${end}`,
    "must end with Z, UTC or an offset",
  ]),
  ["01/03/2026 12:00 UTC", "expected a time"],
  ["12:00Z", "expected a time"],
  ["2026-03-01T12:60Z", "no such date"],
  ["2026-02-30T12:00:00Z", "no such date"],
  ["2026-03-01T24:00:00Z", "no such date"],
  ["2026-03-01T12:00:00+99:00", "no such date"],
  ["1969-12-31T23:59:59Z", "from 1970 to 2112"],
  ["9999-01-01T00:00:00Z", "from 1970 to 2112"],
])("rejects %j", (text, why) => {
  expect(parseTime(text)).toContain(why);
});

it("reads back every time that it formats", async () => {
  expect(formatTime(noon + 7)).toBe("2026-03-01T12:00:00.000007Z");
  await fc.assert(
    fc.property(fc.integer({ min: 0, max: timeMicrosMax }), (micros) => {
      expect(parseTime(formatTime(micros))).toBe(micros);
    }),
  );
});
