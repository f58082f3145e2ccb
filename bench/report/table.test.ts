import { describe, expect, it } from "vitest";
import { formatNumber, markdownTable } from "./table.ts";

describe("a table", () => {
  it("is aligned as plain text, and says its alignment in Markdown", () => {
    const table = markdownTable(
      [{ title: "system", align: "left" }, { title: "req/s" }],
      [
        ["kvorum", "12,345"],
        ["etcd", "1"],
      ],
    );
    expect(table.split("\n")).toEqual([
      "| system |  req/s |",
      "| ------ | -----: |",
      "| kvorum | 12,345 |",
      "| etcd   |      1 |",
    ]);
  });

  it("shows missing cells as empty", () => {
    expect(markdownTable([{ title: "a" }, { title: "b" }], [["1"]])).toContain("|   1 |     |");
  });
});

it.each([
  { value: 1234567, decimals: 0, want: "1,234,567" },
  { value: 1.005, decimals: 1, want: "1.0" },
  { value: 0.25, decimals: 2, want: "0.25" },
  { value: Number.NaN, decimals: 0, want: "-" },
])("$value is shown as $want", ({ value, decimals, want }) => {
  expect(formatNumber(value, decimals)).toBe(want);
});
