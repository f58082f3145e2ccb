import { describe, expect, it } from "vitest";
import { defaultLimits } from "../config.ts";
import { groupOf, live } from "../testing/fake-group.ts";
import { clampTarget, compactionTarget } from "./compaction.ts";

describe("compaction (R9)", () => {
  const limits = { ...defaultLimits, compactLogBytes: 100, compactCapBytes: 1000 };
  const full = { first: 101, applied: 301, last: 310, bytes: 500 };
  const all = live();
  it.each([
    { name: "nothing while the log is small", shape: { ...full, bytes: 99 }, want: undefined },
    { name: "half of the applied entries", shape: { ...full, matches: { 1: 310, 2: 310 } }, want: 201 },
    {
      name: "not past the slowest live follower",
      shape: { ...full, matches: { 1: 310, 2: 150 } },
      want: 150,
    },
    {
      name: "past a slow follower once the cap is reached",
      shape: { ...full, bytes: 1000, matches: { 1: 310, 2: 150 } },
      want: 201,
    },
    {
      name: "never past an outgoing snapshot",
      shape: { ...full, bytes: 1000, snapshots: [120] },
      want: 120,
    },
    {
      name: "nothing if a snapshot holds the whole log",
      shape: { ...full, snapshots: [90] },
      want: undefined,
    },
    {
      name: "a follower ignores other replicas' progress",
      shape: { ...full, role: "follower" as const, matches: { 2: 0 } },
      want: 201,
    },
  ])("$name", ({ shape, want }) => {
    expect(compactionTarget(groupOf(shape), limits, all)).toBe(want);
  });

  it("a manual compaction stops at live followers and outgoing snapshots", () => {
    const slow = groupOf({ ...full, matches: { 1: 310, 2: 150, 3: 310 } });
    expect(clampTarget(slow, 301, limits, all)).toBe(150);
    expect(
      clampTarget(
        slow,
        301,
        limits,
        live((id) => id !== 2),
      ),
    ).toBe(301);
    const sending = groupOf({ ...full, role: "follower", snapshots: [120] });
    expect(clampTarget(sending, 301, limits, all)).toBe(120);
  });

  it("does not wait for a failed follower", () => {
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
