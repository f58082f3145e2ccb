import { expect, it } from "vitest";
import { decode, encode, FieldReader } from "#proto";
import type { UndoPosition } from "#router/routing";
import { positionFields, readPosition } from "./undo-position.ts";

const read = (fields: readonly unknown[]): UndoPosition =>
  readPosition(new FieldReader(decode(encode(fields)), "cursor"));

const key = Uint8Array.of(97);
const position: UndoPosition = {
  untilMicros: 90,
  resolvedMicros: 91,
  wholeMicros: 6,
  pass: "survey",
  start: {
    key,
    micros: 51,
    summary: {
      latestMicros: 50,
      laterChanges: 2,
      firstMicros: 10,
      isLinked: true,
      isWrittenByUndo: false,
      correction: "deleted",
      excluded: [[11, 12]],
      earlier: [
        [13, 13],
        [15, 16],
      ],
      bypass: { micros: 20, isLatest: true },
      deletion: { rowMicros: 21, micros: 22 },
      run: { firstMicros: 30, lastMicros: 40, extent: 3, transactions: [[30, 40]], end: "undone" },
    },
  },
  linkedKeys: 4,
  linkedBytes: 5,
  linkedRange: { start: key, end: Uint8Array.of(98) },
  linkedUntilMicros: 80,
  kept: [[7, 8]],
  hasGrown: true,
  surveys: 1,
  isDivided: false,
  hasRecords: true,
  hasBypassed: false,
  hasMatch: false,
};

it("R139: a cursor carries a position within a key's versions", () => {
  expect(read(positionFields(position))).toEqual(position);
});
