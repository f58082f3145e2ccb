import { expect, it } from "vitest";
import { coresCell, coreUseBetween } from "./cores.ts";

it("counts the wait for a disk as idle, and stolen time apart", () => {
  const before = "cpu  100 0 100 1000 10 0 0 5 7 0\ncpu0 1 2 3 4 5 6 7 8 9 0\n";
  const after = "cpu  150 5 115 1080 30 4 6 25 50 0\ncpu0 9 9 9 9 9 9 9 9 9 0\n";
  expect(coreUseBetween(before, after)).toEqual({ busyShare: 0.4, stealShare: 0.1 });
});

it.each([
  { busyShares: [0.2, 0.7], stealShare: 0.05, cell: "50 %" },
  { busyShares: [0.5, 0.62], stealShare: 0.05, cell: "**61 %, not free**" },
  { busyShares: [0.2], stealShare: 0.15, cell: "**35 %, not free**" },
  { busyShares: [], stealShare: 0, cell: "-" },
])(
  "shows turns with $busyShares busy and $stealShare stolen as $cell",
  ({ busyShares, stealShare, cell }) => {
    expect(coresCell(busyShares.map((busyShare) => ({ busyShare, stealShare })))).toBe(cell);
  },
);
