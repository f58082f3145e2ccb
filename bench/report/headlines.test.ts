import { expect, it } from "vitest";
import { type Headline, headlineTable } from "./headlines.ts";

const cellsOf = (headline: Omit<Headline, "title">): readonly string[] =>
  (headlineTable([{ ...headline, title: "work" }]).split("\n")[2] ?? "")
    .split("|")
    .slice(2, -1)
    .map((cell) => cell.trim());

const verdictOf = (unit: Headline["unit"], turns: number[], theirs: number[]) =>
  cellsOf({ unit, turns, peer: { name: "etcd", turns: theirs } })[3];

it("shows the medians, and the ratios within pairs of turns", () => {
  const peer = { name: "etcd", turns: [1_000, 3_000, 500] };
  expect(cellsOf({ unit: "a second", turns: [2_000, 9_000, 4_000], peer })).toEqual([
    "4,000 a second",
    "etcd: 1,000 a second",
    "3.00 (2.00–8.00)",
    "better",
  ]);
});

it.each([
  ["all pairs differ by over a tenth", [118, 115, 130], true],
  ["the median does, and no pair disagrees", [118, 101, 130], true],
  ["one pair disagrees", [120, 97, 145], false],
  ["all pairs agree, but by little", [105, 102, 120], false],
])("judges a win and a loss alike if %s", (_, high, isClear) => {
  const low = [100, 100, 100];
  const [better, worse] = isClear ? ["better", "worse"] : ["no clear difference", "no clear difference"];
  expect(verdictOf("a second", high, low)).toBe(better);
  expect(verdictOf("a second", low, high)).toBe(worse);
  for (const unit of ["ms", "µs"] as const) {
    expect(verdictOf(unit, high, low)).toBe(worse);
    expect(verdictOf(unit, low, high)).toBe(better);
  }
});

it("shows a caveat, with or without a peer", () => {
  const headline = { unit: "ms", turns: [300], caveat: "noisy" } as const;
  expect(cellsOf(headline)).toEqual(["300 ms", "", "", "noisy"]);
  expect(cellsOf({ ...headline, peer: { name: "etcd", turns: [100] } })[3]).toBe("worse; noisy");
});
