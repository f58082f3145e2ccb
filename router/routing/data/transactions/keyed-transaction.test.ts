import { expect, it } from "vitest";
import { kindOfId, timeOfId } from "#proto";
import { abortIdOf } from "./keyed-transaction.ts";

it("R70: the key of an abort is valid for every request", () => {
  for (const id of ["a", "order-1", "x".repeat(128)]) {
    const keys = Array.from({ length: 3_000 }, (_, checksum) => abortIdOf(id, { length: 1, checksum }));
    const valid = keys.filter((key) => /^\S+ 0\d+$/.test(key) && key.length <= 160);
    expect(new Set(valid).size).toBe(keys.length);
  }
});

it("R69: the key of an abort keeps the time and the kind of a caller's UUIDv7", () => {
  const id = "018bcfe5-6800-7001-8000-000000000000";
  const key = Buffer.from(abortIdOf(id, { length: 1, checksum: 2 }));
  expect([timeOfId(key), kindOfId(key)]).toEqual([timeOfId(Buffer.from(id)), "timed"]);
});

it("R11: the key of an abort never changes", () => {
  expect(abortIdOf("order-1", { length: 1, checksum: 2 })).toBe("order-1 029867814909607494615196266031");
});
