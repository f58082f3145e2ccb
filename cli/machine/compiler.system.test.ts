import { spawnSync } from "node:child_process";
import { expect, it } from "vitest";

/** Calls a function 200 times, and returns what V8 prints about its compilers and about unknown flags. */
function traceOf(setUp: string): string {
  const script = `
    import { keepCodeOptimised } from ${JSON.stringify(new URL("compiler.ts", import.meta.url).href)};
    ${setUp}
    function rareRequest(a) { return { a, b: a + 1 }; }
    for (let i = 0; i < 200; i++) await new Promise((resolve) => setImmediate(() => resolve(rareRequest(i))));`;
  const args = ["--trace-opt", "--input-type=module", "--eval", script];
  const { status, stdout, stderr } = spawnSync(process.execPath, args, { encoding: "utf8" });
  expect([status, stderr]).toEqual([0, ""]);
  return stdout;
}

it("V8 knows the flags, and optimises a function that has few calls", () => {
  expect(traceOf("")).not.toContain("rareRequest");
  expect(traceOf("keepCodeOptimised();")).toMatch(/rareRequest.*MAGLEV/);
});
