import { describe, expect, it } from "vitest";
import type { ConfState } from "#raft/core";
import { confOf, groupOf, live } from "../testing/fake-group.ts";
import { judgeConfChange } from "./conf-guard.ts";

describe("a membership change (R10)", () => {
  const level = { 1: 1000, 2: 1000, 3: 1000, 4: 1000, 5: 1000 };
  const cases: readonly {
    readonly name: string;
    readonly next: ConfState;
    readonly from?: ConfState;
    readonly down?: readonly number[];
    readonly matches?: Readonly<Record<number, number>>;
    readonly want: "fine" | "refused" | "transfer";
  }[] = [
    {
      name: "replaces a dead voter by a learner that is level",
      next: confOf([1, 2, 4], [1, 2, 3]),
      down: [3],
      want: "fine",
    },
    { name: "adds a learner whoever is down", next: confOf([1, 2, 3], [], [4]), down: [2, 3], want: "fine" },
    { name: "to two voters", next: confOf([1, 2]), want: "refused" },
    { name: "to four voters in a joint step", next: confOf([1, 2, 3, 4], [1, 2, 3]), want: "refused" },
    { name: "from one to three", from: confOf([1]), next: confOf([1, 2, 3], [1]), want: "fine" },
    {
      name: "to a new half without a live quorum",
      next: confOf([1, 4, 5], [1, 2, 3]),
      down: [4, 5],
      want: "refused",
    },
    {
      name: "out of an old half without a live quorum",
      next: confOf([1, 4, 5], [1, 2, 3]),
      down: [2, 3],
      want: "refused",
    },
    {
      name: "to voters that have not caught up",
      next: confOf([1, 4, 5], [1, 2, 3]),
      matches: { ...level, 4: 100, 5: 0 },
      want: "refused",
    },
    {
      name: "leaves a joint state whose new half has no live quorum",
      from: confOf([1, 4, 5], [1, 2, 3]),
      next: confOf([1, 4, 5]),
      down: [4, 5],
      want: "refused",
    },
    { name: "removes its leader among others", next: confOf([2, 3, 4], [1, 2, 3]), want: "transfer" },
    { name: "removes its leader outright", next: confOf([2]), from: confOf([1, 2, 3]), want: "transfer" },
    {
      name: "replaces a lone voter: it hands over inside",
      from: confOf([1]),
      next: confOf([2], [1]),
      want: "fine",
    },
    {
      name: "leaves the joint state under the leader it removes",
      from: confOf([2], [1]),
      next: confOf([2]),
      want: "transfer",
    },
  ];
  it.each(cases)("that $name: $want", ({ next, from, down = [], matches = level, want }) => {
    const group = groupOf({ matches, conf: from ?? confOf([1, 2, 3]) });
    expect(
      judgeConfChange(
        group,
        next,
        live((id) => !down.includes(id)),
      ).kind,
    ).toBe(want);
  });

  it("that replaces a lone voter must be left by order: left by itself it would remove its leader", () => {
    const next = { ...confOf([2], [1]), autoLeave: true };
    expect(judgeConfChange(groupOf({ matches: level, conf: confOf([1]) }), next, live()).kind).toBe(
      "transfer",
    );
  });
});
