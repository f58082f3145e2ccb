import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import {
  ConfChangeError,
  changeConf,
  confProblem,
  entersJoint,
  leavesJoint,
  sameConf,
} from "./conf-change.ts";
import { decodeConfChange, encodeConfChange } from "./conf-codec.ts";
import { confOf } from "./testing/cluster.ts";
import type { ConfChange, ConfState, MemberChange } from "./types.ts";

const none = new Uint8Array(0);
const leave: ConfChange = { transition: "auto", changes: [], context: none };

function change(text: string, transition: ConfChange["transition"] = "auto"): ConfChange {
  const kinds = { v: "voter", l: "learner", r: "remove" } as const;
  const changes = text
    .split(" ")
    .filter((word) => word !== "")
    .map((word): MemberChange => ({ kind: kinds[word[0] as "v" | "l" | "r"], id: Number(word.slice(1)) }));
  return { transition, changes, context: none };
}

const joint: ConfState = {
  voters: [1, 2, 4],
  outgoing: [1, 2, 3],
  learners: [],
  learnersNext: [],
  autoLeave: true,
};

describe("configuration changes (thesis 4.1, 4.3)", () => {
  it.each([
    { name: "adds a voter", from: confOf([1]), by: "v2", want: confOf([1, 2]) },
    { name: "adds a learner", from: confOf([1, 2]), by: "l3", want: confOf([1, 2], [3]) },
    { name: "promotes a learner", from: confOf([1, 2], [3]), by: "v3", want: confOf([1, 2, 3]) },
    { name: "demotes a voter", from: confOf([1, 2, 3]), by: "l3", want: confOf([1, 2], [3]) },
    { name: "removes a voter", from: confOf([1, 2, 3]), by: "r3", want: confOf([1, 2]) },
    { name: "removes a learner", from: confOf([1], [2]), by: "r2", want: confOf([1]) },
    { name: "removing a non-member changes nothing", from: confOf([1, 2]), by: "r7", want: confOf([1, 2]) },
    { name: "adding a member is idempotent", from: confOf([1, 2]), by: "v2", want: confOf([1, 2]) },
    {
      name: "several changes enter a joint configuration",
      from: confOf([1, 2, 3]),
      by: "v4 r3",
      want: joint,
    },
    {
      name: "an outgoing voter becomes a learner only after leaving the joint configuration",
      from: confOf([1, 2, 3]),
      by: "r3 l2",
      want: { voters: [1], outgoing: [1, 2, 3], learners: [], learnersNext: [2], autoLeave: true },
    },
  ])("$name", ({ from, by, want }) => expect(changeConf(from, change(by)).conf).toEqual(want));

  it.each([
    { name: "auto, several members", it: change("v4 v5"), joint: true, auto: true },
    { name: "implicit, one member", it: change("v4", "implicit"), joint: true, auto: true },
    { name: "explicit, one member", it: change("v4", "explicit"), joint: true, auto: false },
  ])("$name: joint, autoLeave $auto", ({ it: by, auto }) => {
    expect(entersJoint(by)).toBe(true);
    const next = changeConf(confOf([1, 2, 3]), by).conf;
    expect(next.outgoing).toEqual([1, 2, 3]);
    expect(next.autoLeave).toBe(auto);
  });

  it("leaving a joint configuration turns next learners into learners and drops the outgoing half", () => {
    const entered = changeConf(confOf([1, 2, 3]), change("r3 l2")).conf;
    expect(changeConf(entered, leave).conf).toEqual(confOf([1], [2]));
  });

  it.each([
    { name: "no voter would remain", from: confOf([1]), by: change("r1") },
    { name: "no voter would remain in the incoming half", from: confOf([1, 2]), by: change("r1 l2") },
    { name: "leaving a configuration that is not joint", from: confOf([1]), by: leave },
    { name: "one member while joint", from: joint, by: change("v5") },
    { name: "several members while joint", from: joint, by: change("v5 v6") },
    { name: "an empty explicit change while joint", from: joint, by: change("", "explicit") },
    { name: "entering joint without voters", from: confOf([]), by: change("v1 v2") },
    { name: "replica id 0", from: confOf([1]), by: change("v0") },
  ])("rejects: $name", ({ from, by }) => expect(() => changeConf(from, by)).toThrow(ConfChangeError));

  it("a member that one change removes and re-adds is renewed, unless it is an outgoing voter", () => {
    expect([...changeConf(confOf([1], [4]), change("r4 l4")).renewed]).toEqual([4]);
    expect([...changeConf(confOf([1, 4]), change("r4 v4")).renewed]).toEqual([]);
  });
});

const memberChange = fc.record({
  kind: fc.constantFrom("voter", "learner", "remove"),
  id: fc.integer({ min: 1, max: 8 }),
}) satisfies fc.Arbitrary<MemberChange>;

/** Reference model: the non-joint configuration that results from `changes`. */
function expected(start: ConfState, changes: readonly MemberChange[]): ConfState {
  const role = new Map<number, "voter" | "learner">();
  for (const id of start.voters) role.set(id, "voter");
  for (const id of start.learners) role.set(id, "learner");
  for (const { kind, id } of changes) {
    if (kind === "remove") role.delete(id);
    else role.set(id, kind);
  }
  const of = (wanted: string) => [...role].filter(([, is]) => is === wanted).map(([id]) => id);
  return confOf(
    of("voter").sort((a, b) => a - b),
    of("learner").sort((a, b) => a - b),
  );
}

describe("joint and simple steps", () => {
  it("both reach the requested configuration", async () => {
    await fc.assert(
      fc.property(fc.array(memberChange, { minLength: 1, maxLength: 8 }), (changes) => {
        const start = confOf([1, 2, 3], [4]);
        let simple: ConfState = start;
        for (const it of changes) {
          const next = expected(simple, [it]);
          fc.pre(next.voters.length > 0);
          simple = changeConf(simple, { transition: "auto", changes: [it], context: none }).conf;
          expect(simple).toEqual(next);
        }
        for (const transition of ["implicit", "explicit"] as const) {
          const entered = changeConf(start, { transition, changes, context: none }).conf;
          expect(confProblem(entered)).toBeUndefined();
          expect(entered.outgoing).toEqual(start.voters);
          expect(changeConf(entered, leave).conf).toEqual(simple);
        }
      }),
    );
  });

  it("every intermediate configuration is valid", async () => {
    await fc.assert(
      fc.property(fc.array(fc.array(memberChange, { maxLength: 4 }), { maxLength: 6 }), (rounds) => {
        let conf = confOf([1, 2, 3]);
        for (const changes of rounds) {
          const by: ConfChange = { transition: "auto", changes, context: none };
          try {
            conf = changeConf(conf, by).conf;
          } catch (error) {
            expect(error).toBeInstanceOf(ConfChangeError);
          }
          expect(confProblem(conf)).toBeUndefined();
        }
      }),
    );
  });
});

describe("the encoding of a change", () => {
  it("round-trips", async () => {
    await fc.assert(
      fc.property(
        fc.constantFrom("auto", "implicit", "explicit"),
        fc.array(memberChange),
        fc.uint8Array(),
        (transition, changes, context) => {
          const by = { transition, changes, context } satisfies ConfChange;
          const read = decodeConfChange(encodeConfChange(by));
          expect({ ...read, context: [...read.context] }).toEqual({ ...by, context: [...context] });
        },
      ),
    );
  });

  it("leaving a joint configuration costs no bytes", () => {
    expect(encodeConfChange(leave)).toHaveLength(0);
    expect(leavesJoint(decodeConfChange(none))).toBe(true);
  });

  it("R12: arbitrary bytes either decode or throw ConfChangeError", async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 40 }), (bytes) => {
        try {
          decodeConfChange(bytes);
        } catch (error) {
          expect(error).toBeInstanceOf(ConfChangeError);
        }
      }),
    );
  });
});

describe("configuration validation", () => {
  it.each([
    { name: "not sorted", conf: { ...confOf([2, 1]) } },
    { name: "a duplicate id", conf: { ...confOf([1, 1]) } },
    { name: "a voter that is a learner", conf: confOf([1, 2], [2]) },
    { name: "a next learner that is not an outgoing voter", conf: { ...joint, learnersNext: [7] } },
    { name: "autoLeave without a joint configuration", conf: { ...confOf([1]), autoLeave: true } },
    { name: "joint with no incoming half", conf: { ...joint, voters: [] } },
    { name: "an invalid id", conf: confOf([0]) },
  ])("rejects: $name", ({ conf }) => expect(confProblem(conf)).toBeDefined());
});

it("sameConf compares every list of ids, and autoLeave", () => {
  const conf = { voters: [1, 2], outgoing: [1, 3], learners: [4], learnersNext: [3], autoLeave: true };
  expect(sameConf(conf, structuredClone(conf))).toBe(true);
  expect(sameConf(conf, { ...conf, autoLeave: false })).toBe(false);
  for (const list of ["voters", "outgoing", "learners", "learnersNext"] as const) {
    expect(sameConf(conf, { ...conf, [list]: [...conf[list], 9] }), list).toBe(false);
    expect(sameConf(conf, { ...conf, [list]: conf[list].with(-1, 9) }), list).toBe(false);
  }
});
