import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { encode, groupOfRow, groupRow } from "#proto";
import {
  appliedValue,
  confFields,
  entryRow,
  hardStateValue,
  indexOfEntryRow,
  readApplied,
  readHardState,
} from "./rows.ts";

const natural = fc.oneof(fc.nat(), fc.maxSafeNat());
const ids = fc.array(
  natural.map((id) => Math.max(1, id)),
  { maxLength: 7 },
);
const conf = fc.record({
  voters: ids,
  outgoing: ids,
  learners: ids,
  learnersNext: ids,
  autoLeave: fc.boolean(),
});

describe("hard and applied states", () => {
  it("round-trip, and decode from the older format", async () => {
    await fc.assert(
      fc.property(natural, natural, natural, conf, (term, vote, index, members) => {
        const hard = { term, vote, commit: index };
        expect(readHardState(hardStateValue(hard))).toEqual(hard);
        expect(readHardState(encode([term, vote, index]))).toEqual(hard);
        const applied = { index, term, conf: members };
        expect(readApplied(appliedValue(applied))).toEqual(applied);
        expect(readApplied(encode([index, term, confFields(members)]))).toEqual(applied);
      }),
    );
  });
});

describe("row keys", () => {
  it("sort by group, then by index, and decode to both", async () => {
    await fc.assert(
      fc.property(natural, natural, natural, natural, (group, index, other, otherIndex) => {
        const order = Math.sign(group - other) || Math.sign(index - otherIndex);
        expect(Math.sign(Buffer.compare(entryRow(group, index), entryRow(other, otherIndex)))).toBe(order);
        expect(indexOfEntryRow(entryRow(group, index))).toBe(index);
        expect(groupOfRow(groupRow(7, group))).toBe(group);
      }),
    );
  });
});
