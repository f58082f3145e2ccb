import { expect, it } from "vitest";
import { emptyIndex, type KeyspaceFacts, rangesOf } from "./archive-index.ts";
import { addBase, liveSpans, reconcile } from "./index-changes.ts";

const keyspace = (name: string, id: number): KeyspaceFacts => ({
  name,
  id,
  partition: "range",
  historyMs: 0,
});
const base = { name: "", segment: 1, afterMicros: 0, timeMicros: 1, keys: 0, bytes: 0, sha256: "" };
const first = keyspace("default", 1);

it.each([
  ["is deleted", 2, [first]],
  ["is deleted and created again", 3, [first, keyspace("users", 3)]],
  ["comes and goes unseen", 3, [first, keyspace("users", 2)]],
])("R80: if a keyspace %s, the gap covers the error of the clocks", async (_, lastKeyspace, keyspaces) => {
  const at = (untilMicros: number, micros: number) => ({
    untilMicros,
    backlogEndOf: () => 0,
    compacted: new Set<number>(),
    only: undefined,
    presentMicros: async () => micros,
    highestMicros: async () => micros,
  });
  const before = { cluster: "c", lastKeyspace: 2, keyspaces: [first, keyspace("users", 2)] };
  let index = await reconcile(emptyIndex, before, at(0, 1));
  for (const { id } of liveSpans(index)) index = addBase(index, id, base);
  index = await reconcile(index, { cluster: "c", lastKeyspace, keyspaces, clockErrorMs: 2 }, at(100, 500));
  for (const { id } of liveSpans(index)) index = addBase(index, id, { ...base, timeMicros: 600 });
  expect(rangesOf({ index, untilMicros: 9_000 })).toEqual([
    { fromMicros: 1, toMicros: 100 },
    { fromMicros: 2_501, toMicros: 9_000 },
  ]);
});
