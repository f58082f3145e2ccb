// @module-tag slow
import { expect, it } from "vitest";
import { catchUp, catchUpCases } from "./catch-up.ts";
import { runFocused } from "./run.ts";

it.each(catchUpCases)("R9, R103: a follower catches up under load after %s", async (name) => {
  const { violation, report, exercised } = await runFocused(catchUp, catchUpCases.indexOf(name));
  expect(violation, report).toBeUndefined();
  expect(exercised[`followers that caught up after ${name}`]).toBe(1);
});
