import { spawnSync } from "node:child_process";
import { expect, it } from "vitest";
import { VirtualClock } from "#runtime";
import { optimiseEarly, thresholds } from "./optimiser.ts";

/** Sets the flags in a new process, and counts the calls after which a function is optimised there. */
function callsUntilOptimised(flags: readonly string[]): number {
  const script = `
    for (const flag of ${JSON.stringify(flags)}) require("node:v8").setFlagsFromString(flag);
    function sum({ a, b }) {
      return a * 3 + b * 5 + (a > b ? a - b : b - a);
    }
    function main() {
      let calls = 0;
      while (calls < 100_000 && !%ActiveTierIsTurbofan(sum)) sum({ a: calls++, b: 7 });
      return calls;
    }
    %NeverOptimizeFunction(main);
    console.log(main());`;
  const options = ["--allow-natives-syntax", "--no-concurrent-recompilation", "--no-maglev", "-e", script];
  const { stdout, stderr } = spawnSync(process.execPath, options, { encoding: "utf8" });
  expect(stderr).toBe("");
  return Number.parseInt(stdout, 10);
}

it("this version of Node accepts the flags, optimises earlier with them, and can return to its default", () => {
  const byDefault = callsUntilOptimised([]);
  expect(callsUntilOptimised(thresholds.early)).toBeLessThan(byDefault / 2);
  expect(callsUntilOptimised([...thresholds.early, ...thresholds.usual])).toBe(byDefault);
});

it("optimises early only after a second in which the event loop had time to spare", () => {
  const clock = new VirtualClock();
  const flags: string[] = [];
  let idleMs = 0;
  const flagsAfter = (ms: number, idleShare: number): string[] => {
    for (let passedMs = 0; passedMs < ms; passedMs += 50) {
      idleMs += 50 * idleShare;
      clock.advance(50);
    }
    return flags.splice(0);
  };
  const watched = { after: clock.after.bind(clock), nowMs: () => clock.nowMs(), idleMs: () => idleMs };
  optimiseEarly(watched, (flag) => flags.push(flag));
  expect(flagsAfter(10_000, 0.1)).toEqual([]);
  expect(flagsAfter(750, 0.9)).toEqual([]);
  expect(flagsAfter(10_000, 0.9)).toEqual(thresholds.early);
  expect(flagsAfter(250, 0.1)).toEqual(thresholds.usual);
});
