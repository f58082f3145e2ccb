import { expect, it } from "vitest";
import type { Outcome } from "./calls.ts";
import { SessionModel, type Write } from "./session-model.ts";

type Step = (model: SessionModel) => void;

function writeAt(second: number, outcome: Outcome = "acknowledged", seconds = 0): Write {
  return { outcome, startMs: second * 1_000, endMs: (second + seconds) * 1_000 };
}

function set(value: string, write: Write): Step {
  return (model) => model.recordSet(value, write);
}

function touch(write: Write): Step {
  return (model) => model.recordTouch(write);
}

function destroy(write: Write): Step {
  return (model) => model.recordDestroy(write);
}

/** Each session is created at second 0, with the value "old" and a TTL of 20 s. */
it.each<[string, readonly Step[], number, readonly string[]]>([
  ["within its TTL", [], 18, ["old"]],
  ["at the end of its TTL", [], 20, ["old", "absent"]],
  ["after its TTL", [], 23, ["absent"]],
  ["after a change", [set("new", writeAt(5))], 6, ["new"]],
  ["after an unknown change", [set("new", writeAt(5, "unknown"))], 6, ["old", "new"]],
  ["after a renewal", [touch(writeAt(15))], 30, ["old"]],
  ["after the TTL of a renewal", [touch(writeAt(15))], 38, ["absent"]],
  ["after a rejected renewal", [touch(writeAt(15, "not applied"))], 30, ["absent"]],
  ["after an unknown renewal", [touch(writeAt(15, "unknown"))], 50, ["old", "absent"]],
  ["long after an unknown renewal", [touch(writeAt(15, "unknown"))], 100, ["absent"]],
  [
    "after a renewal that may have come too late",
    [touch(writeAt(15, "acknowledged", 9))],
    30,
    ["old", "absent"],
  ],
  ["after a destroy", [destroy(writeAt(5))], 6, ["absent"]],
  ["after a rejected destroy", [destroy(writeAt(5, "not applied"))], 6, ["old"]],
  ["after an unknown destroy", [destroy(writeAt(5, "unknown"))], 6, ["old", "absent"]],
])("limits the results of a read %s", (_, steps, second, expected) => {
  const model = new SessionModel(20_000);
  for (const step of [set("old", writeAt(0)), ...steps]) step(model);
  const isPermitted = (result: string): boolean =>
    model.problemOfRead(result === "absent" ? undefined : result, writeAt(second)) === undefined;
  expect(["old", "new", "absent"].filter(isPermitted)).toEqual(expected);
});

it("permits both results of a read that spans the end of the TTL", () => {
  const model = new SessionModel(20_000);
  model.recordSet("old", writeAt(0));
  const problems = ["old", undefined].map((value) =>
    model.problemOfRead(value, { startMs: 1, endMs: 40_000 }),
  );
  expect(problems).toEqual([undefined, undefined]);
});
