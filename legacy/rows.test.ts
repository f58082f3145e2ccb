import { expect, it } from "vitest";
import { hexOf, metaTags } from "#proto";
import { decodeLegacyApplied, decodeLegacyHardState } from "./raft-rows.ts";
import { decodeLegacySessionRow } from "./session-rows.ts";
import { decodeLegacyEntry } from "./shard-entry.ts";

const bytesOf = (hex: string): Uint8Array => Buffer.from(hex.replaceAll(" ", ""), "hex");

it("R11: reads an entry of cluster version 1", () => {
  const { stampMicros, commands } = decodeLegacyEntry(bytesOf("93 01 05 91 c4029140"));
  expect([stampMicros, commands.map(hexOf)]).toEqual([5, ["9140"]]);
});

it("R11: reads a hard state and an applied state", () => {
  expect(decodeLegacyHardState(bytesOf("93 07 02 cd0100"))).toEqual({ term: 7, vote: 2, commit: 256 });
  expect(decodeLegacyApplied(bytesOf("93 09 07 95 920102 90 9103 90 c2"))).toEqual({
    index: 9,
    term: 7,
    conf: [[1, 2], [], [3], [], false],
  });
});

it("R22: reads the record of a router's write", () => {
  const row = Uint8Array.of(metaTags.shardDedup, ...bytesOf("00000003 6b0001 00000000000000a1 000000000102"));
  const { key, ...fields } = decodeLegacySessionRow(row, bytesOf("01 408c200000000000 4010000000000000"));
  expect(hexOf(key)).toBe("6b");
  expect(fields).toEqual({
    keyspace: 3,
    session: "00000000000000a1",
    sequence: 258,
    kind: 1,
    deadlineMicros: 900,
    revision: 4,
  });
});
