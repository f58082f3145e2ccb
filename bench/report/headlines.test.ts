import { expect, it } from "vitest";
import { type Headline, headlineTable } from "./headlines.ts";

const cellsOf = (headline: Omit<Headline, "title">): readonly string[] =>
  (headlineTable([{ ...headline, title: "work" }]).split("\n")[2] ?? "")
    .split("|")
    .slice(2, -1)
    .map((cell) => cell.trim());

it.each([
  ["ms", 12, 6, ["12.0 ms", "etcd: 6.0 ms", "2.0 times slower"]],
  ["ms", 6, 150, ["6.0 ms", "etcd: 150 ms", "25.0 times faster"]],
  ["a second", 4_500, 1_000, ["4,500 a second", "etcd: 1,000 a second", "4.5 times faster"]],
  ["a second", 100, 250, ["100 a second", "etcd: 250 a second", "2.5 times slower"]],
  ["a second", 100, 105, ["100 a second", "etcd: 105 a second", "about equal"]],
  ["a second", 105, 100, ["105 a second", "etcd: 100 a second", "about equal"]],
] as const)("compares %s: %d with %d", (unit, value, theirs, cells) => {
  expect(cellsOf({ unit, value, peer: { name: "etcd", value: theirs } })).toEqual(cells);
});

it("shows a caveat, with or without a peer", () => {
  const headline = { unit: "ms", value: 300, caveat: "noisy" } as const;
  expect(cellsOf(headline)).toEqual(["300 ms", "", "noisy"]);
  expect(cellsOf({ ...headline, peer: { name: "etcd", value: 100 } })[2]).toBe("3.0 times slower; noisy");
});
