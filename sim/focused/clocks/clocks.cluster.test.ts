// @module-tag slow
import { expect, it } from "vitest";
import { runFocused } from "../run.ts";
import { clocks, scripted } from "./mod.ts";

it.each([
  ["R112: the step of a leader's and a router's clock reaches no log", scripted("a minority steps")],
  ["R112: a host with most nodes is outvoted", scripted("the largest host steps")],
  ["R112: the writes that wait through a suspend get the time after it", scripted("all wake")],
  ["R113: history and records outlast a start with all clocks ahead", scripted("all start wrong")],
])("%s", async (_, runs) => {
  const { violation, report } = await runFocused({ ...clocks, ...runs }, 1);
  expect(violation, report).toBeUndefined();
});
