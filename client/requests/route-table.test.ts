import * as fc from "fast-check";
import { expect, it } from "vitest";
import { slotOf as serverSlotOf } from "#proto";
import { escapeKey } from "../values/bytes.ts";
import { RouteTable, slotOf } from "./route-table.ts";

it("the client computes the same slot as the server, for hash tags too", async () => {
  const byte = fc.oneof(fc.constantFrom(0x7b, 0x7d, 0x25, 0x75), fc.nat(255));
  await fc.assert(
    fc.property(fc.array(byte), fc.constantFrom(1, 256, 65_536), (bytes, slots) => {
      const key = Uint8Array.from(bytes);
      expect(slotOf(unescape(escapeKey(key)), slots)).toBe(serverSlotOf(key, slots));
    }),
    { numRuns: 1_000 },
  );
});

it("a key of a range keyspace belongs to the last shard that starts at or before it", () => {
  const shards = ["b", "m", "\xc3\xa9"].map((start, i) => ({
    start: btoa(start),
    leader: `n${i + 1}`,
    voters: [],
  }));
  const table = new RouteTable({ partition: "range", max_group_ops: 1, shards });
  const leaders = ["a", "b", "lz", "m", "z", "\xc3\xa9x"].map((key) => table.shardOf(key)?.leader);
  expect(leaders).toEqual([undefined, "n1", "n1", "n2", "n2", "n3"]);
});
