import { expect, it } from "vitest";
import { freeSpaceLevelOf } from "./free-space.ts";

const gib = 2 ** 30;

it.each([
  { name: "above 5 %", totalBytes: gib, freeBytes: 60e6, want: "enough" },
  { name: "below 5 %", totalBytes: gib, freeBytes: 50e6, want: "low" },
  { name: "above 2 GiB on a large disk", totalBytes: 1024 * gib, freeBytes: 2.2e9, want: "enough" },
  { name: "below 2 GiB on a large disk", totalBytes: 1024 * gib, freeBytes: 2e9, want: "low" },
  { name: "below a quarter of that", totalBytes: 1024 * gib, freeBytes: 0.5e9, want: "none" },
])("the free-space level is $want $name (R36)", ({ want, ...space }) => {
  expect(freeSpaceLevelOf(space)).toBe(want);
});

it("stays low with slightly more free space than the threshold", () => {
  const at = (freeBytes: number) => ({ totalBytes: 1024 * gib, freeBytes });
  expect(freeSpaceLevelOf(at(2.1 * gib), "low")).toBe("low");
  expect(freeSpaceLevelOf(at(2.3 * gib), "low")).toBe("enough");
  expect(freeSpaceLevelOf(at(0.51 * gib), "none")).toBe("none");
  expect(freeSpaceLevelOf(at(0.6 * gib), "none")).toBe("low");
});
