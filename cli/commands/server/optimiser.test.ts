import { spawnSync } from "node:child_process";
import { expect, it } from "vitest";
import { optimiseEarly } from "./optimiser.ts";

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

it("this version of Node accepts the flags, and optimises earlier with them", () => {
  const flags: string[] = [];
  const after = (_: number, set: () => void) => {
    set();
    return () => {};
  };
  optimiseEarly({ after }, (flag) => flags.push(flag));
  expect(callsUntilOptimised(flags)).toBeLessThan(callsUntilOptimised([]) / 2);
});
