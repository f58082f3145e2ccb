import { describe, expect, it } from "vitest";
import type { ConfState } from "#raft/core";
import { confOf, groupOf, live } from "../testing/fake-group.ts";
import { checkConfChange } from "./conf-guard.ts";

describe("a membership change (R10)", () => {
  const caughtUp = { 1: 1000, 2: 1000, 3: 1000, 4: 1000, 5: 1000 };
  const cases: readonly {
    readonly name: string;
    readonly next: ConfState;
    readonly from?: ConfState;
    readonly down?: readonly number[];
    readonly matches?: Readonly<Record<number, number>>;
    readonly want: "ok" | "refused" | "transfer";
  }[] = [
    {
      name: "replaces a failed voter with a caught-up learner",
      next: confOf([1, 2, 4], [1, 2, 3]),
      down: [3],
      want: "ok",
    },
    {
      name: "adds a learner while voters are down",
      next: confOf([1, 2, 3], [], [4]),
      down: [2, 3],
      want: "ok",
    },
    { name: "results in two voters", next: confOf([1, 2]), want: "refused" },
    {
      name: "results in four voters through a joint step",
      next: confOf([1, 2, 3, 4], [1, 2, 3]),
      want: "refused",
    },
    { name: "grows from one voter to three", from: confOf([1]), next: confOf([1, 2, 3], [1]), want: "ok" },
    {
      name: "has no live quorum in its incoming half",
      next: confOf([1, 4, 5], [1, 2, 3]),
      down: [4, 5],
      want: "refused",
    },
    {
      name: "has no live quorum in its outgoing half",
      next: confOf([1, 4, 5], [1, 2, 3]),
      down: [2, 3],
      want: "refused",
    },
    {
      name: "adds voters that have not caught up",
      next: confOf([1, 4, 5], [1, 2, 3]),
      matches: { ...caughtUp, 4: 100, 5: 0 },
      want: "refused",
    },
    {
      name: "leaves a joint configuration whose incoming half has no live quorum",
      from: confOf([1, 4, 5], [1, 2, 3]),
      next: confOf([1, 4, 5]),
      down: [4, 5],
      want: "refused",
    },
    { name: "removes its leader through a joint step", next: confOf([2, 3, 4], [1, 2, 3]), want: "transfer" },
    { name: "removes its leader directly", next: confOf([2]), from: confOf([1, 2, 3]), want: "transfer" },
    {
      name: "replaces a sole voter, which transfers leadership while joint",
      from: confOf([1]),
      next: confOf([2], [1]),
      want: "ok",
    },
    {
      name: "leaves the joint configuration under the leader that it removes",
      from: confOf([2], [1]),
      next: confOf([2]),
      want: "transfer",
    },
  ];
  it.each(cases)("that $name: $want", ({ next, from, down = [], matches = caughtUp, want }) => {
    const group = groupOf({ matches, conf: from ?? confOf([1, 2, 3]) });
    expect(
      checkConfChange(
        group,
        next,
        live((id) => !down.includes(id)),
      ).kind,
    ).toBe(want);
  });

  it("that replaces a sole voter must be explicit, because autoLeave would remove its leader", () => {
    const next = { ...confOf([2], [1]), autoLeave: true };
    expect(checkConfChange(groupOf({ matches: caughtUp, conf: confOf([1]) }), next, live()).kind).toBe(
      "transfer",
    );
  });
});
