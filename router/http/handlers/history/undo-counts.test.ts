import { expect, it } from "vitest";
import { UndoCounts } from "./undo-counts.ts";

type Page = readonly [cursor: string | undefined, written: number, reported: number, isInDoubt?: true];

const first: Page = [undefined, 5, 5];
const timedOut: Page = ["a", 0, 0, true];
const repeated: Page = ["a", 0, 4];
const cases: Record<string, { pages: Page[]; counts: number[] }> = {
  "a lost response": { pages: [first, ["a", 4, 4], repeated], counts: [5, 4, 0] },
  "a lost response of another server": { pages: [repeated, ["b", 3, 3]], counts: [0, 3] },
  "a shard's lost response": { pages: [first, timedOut, repeated], counts: [5, 0, 4] },
  "both losses": { pages: [first, timedOut, repeated, repeated, ["b", 3, 3]], counts: [5, 0, 4, 0, 3] },
  "writes beyond the cursor": { pages: [[undefined, 7, 5], timedOut, repeated], counts: [7, 0, 2] },
};

it.each(Object.entries(cases))("R84: counts each key once after %s", (_, { pages, counts }) => {
  const undos = new UndoCounts();
  const added = pages.map(([cursor, written, reported, isInDoubt = false]) =>
    undos.add("undo", { cursor, written, reported, isInDoubt }),
  );
  expect(added).toEqual(counts);
});
