import { expect, it } from "vitest";
import { seededRandom } from "#runtime";
import { chooseTime, type Reading } from "./vote.ts";

it("R112: no readings violate an assertion of the vote", () => {
  const random = seededRandom("vote");
  const oneOf = <T>(first: T, ...rest: T[]): T => rest.find(() => random.chance(1 / rest.length)) ?? first;
  const offsetMs = (): number => oneOf(0, 400, 3_000, -4_900, 7_000, 1e12, Number.NaN);
  const reading = (): Reading => ({
    offsetMs: offsetMs(),
    errorMs: oneOf(0, 100, 2_000),
    host: oneOf(undefined, "a", "b", "c"),
    confirmedMs: random.chance(0.2) ? offsetMs() : undefined,
  });
  const outcomes = new Set<string>();
  for (let i = 0; i < 5_000; i++) {
    const current = { offsetMs: offsetMs(), isConfirmed: random.chance(0.5) };
    const choice = chooseTime(current, {
      systemMs: offsetMs(),
      readings: Array.from({ length: oneOf(3, 0, 1, 2, 5) }, reading),
      voters: oneOf(3, 0, 1, 2, 5, Number.POSITIVE_INFINITY),
      skewMsMax: oneOf(500, 0, 60_000),
      storedMs: offsetMs(),
    });
    if (choice !== current) outcomes.add(`${current.isConfirmed} to ${choice.isConfirmed}`);
  }
  expect([...outcomes].sort()).toEqual(["false to false", "false to true", "true to true"]);
});
