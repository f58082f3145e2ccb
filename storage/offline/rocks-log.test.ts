import { expect, it } from "vitest";
import { encodeLog, readLog } from "./rocks-log.ts";

const read = (bytes: Buffer, mayCorrect: boolean) => readLog({ bytes, unreadable: [] }, mayCorrect);
const payloadsOf = (bytes: Buffer, mayCorrect = false) =>
  read(bytes, mayCorrect).records.map((record) => record.bytes.toString("latin1"));

it("R118: records are read back, wherever they end in a block", () => {
  for (let left = 0; left <= 9; left++) {
    const records = ["a".repeat(32_761 - left), "b".repeat(70_000), "c"];
    expect(payloadsOf(encodeLog(records.map((text) => Buffer.from(text))))).toEqual(records);
  }
});

it("R118: any one flipped bit is corrected, and two are not", () => {
  const sound = encodeLog([Buffer.from("first"), Buffer.from("second")]);
  const flipped = (...bits: number[]): Buffer => {
    const bytes = Buffer.from(sound);
    for (const bit of bits) bytes[bit >> 3]! ^= 1 << (bit & 7);
    return bytes;
  };
  for (let bit = 0; bit < 8 * sound.length; bit++) {
    expect(payloadsOf(flipped(bit), true)).toEqual(["first", "second"]);
    expect(read(flipped(bit), false).invalid).toHaveLength(1);
    expect(read(flipped(bit, bit ^ 1), true).invalid).toHaveLength(1);
  }
});

it("R118: a value that looks like a record is not read as one after damage", () => {
  const bytes = encodeLog([Buffer.concat([Buffer.from("key"), encodeLog([Buffer.from("forged")])])]);
  bytes.fill(0, 0, 7);
  expect(read(bytes, false)).toMatchObject({ records: [], invalid: [0] });
});
