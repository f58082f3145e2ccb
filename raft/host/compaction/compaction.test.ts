import { describe, expect, it } from "vitest";
import { defaultLimits } from "../config.ts";
import { groupOf, live } from "../testing/fake-group.ts";
import { compactionTarget, heldBack } from "./compaction.ts";

describe("compaction (R9)", () => {
  const limits = { ...defaultLimits, compactLogBytes: 100, compactCapBytes: 1000 };
  const full = { first: 101, applied: 301, last: 310, bytes: 500 };
  const all = live();
  it.each([
    { name: "nothing while the log is small", shape: { ...full, bytes: 99 }, want: undefined },
    { name: "half of what is applied", shape: { ...full, matches: { 1: 310, 2: 310 } }, want: 201 },
    {
      name: "not past the slowest live follower",
      shape: { ...full, matches: { 1: 310, 2: 150 } },
      want: 150,
    },
    {
      name: "past a slow one beyond the cap",
      shape: { ...full, bytes: 1000, matches: { 1: 310, 2: 150 } },
      want: 201,
    },
    {
      name: "never past an outstanding snapshot",
      shape: { ...full, bytes: 1000, snapshots: [120] },
      want: 120,
    },
    { name: "nothing where that leaves nothing", shape: { ...full, snapshots: [90] }, want: undefined },
    {
      name: "a follower asks nobody",
      shape: { ...full, role: "follower" as const, matches: { 2: 0 } },
      want: 201,
    },
  ])("$name", ({ shape, want }) => {
    expect(compactionTarget(groupOf(shape), limits, all)).toBe(want);
  });

  it("asked for, goes as far as followers and snapshots under way let it", () => {
    const slow = groupOf({ ...full, matches: { 1: 310, 2: 150, 3: 310 } });
    expect(heldBack(slow, 301, limits, all)).toBe(150);
    expect(
      heldBack(
        slow,
        301,
        limits,
        live((id) => id !== 2),
      ),
    ).toBe(301);
    const sending = groupOf({ ...full, role: "follower", snapshots: [120] });
    expect(heldBack(sending, 301, limits, all)).toBe(120);
  });

  it("does not wait for one that is gone", () => {
    const group = groupOf({ ...full, matches: { 1: 310, 2: 0, 3: 250 } });
    expect(
      compactionTarget(
        group,
        limits,
        live((id) => id !== 2),
      ),
    ).toBe(201);
  });
});
