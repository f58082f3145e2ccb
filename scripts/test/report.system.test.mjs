import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, it, onTestFinished } from "vitest";
import { countsChildren, cpuMs } from "./cpu-time.mjs";
import {
  costsOf,
  countReport,
  failuresOf,
  readOutcome,
  reporterFlags,
  skipsOf,
  summaryOf,
  totalOf,
} from "./report.mjs";

/** @param {...string} statuses */
const file = (...statuses) => ({
  status: statuses.includes("failed") || statuses.length === 0 ? "failed" : "passed",
  assertionResults: statuses.map((status) => ({ status })),
});

it("counts tests, not files", () => {
  const report = { numPassedTests: 2, numFailedTests: 1, testResults: [file("passed", "passed", "failed")] };
  expect(countReport(report, false)).toEqual({ passed: 2, failed: 1 });
});

it("a file that could not be loaded is a failure", () => {
  const report = { numPassedTests: 1, numFailedTests: 0, testResults: [file("passed"), file()] };
  expect(countReport(report, false)).toEqual({ passed: 1, failed: 1 });
});

it("a run without a test is a failure", () => {
  expect(countReport({ numPassedTests: 0, numFailedTests: 0, testResults: [] }, true).failed).toBe(1);
});

it("a run that ended badly is a failure even when every test passed", () => {
  expect(countReport({ numPassedTests: 1, numFailedTests: 0, testResults: [file("passed")] }, false)).toEqual(
    {
      passed: 1,
      failed: 1,
    },
  );
});

it("names the checks that failed", () => {
  expect(failuresOf("lint", { passed: 0, failed: 1 })).toEqual(["lint"]);
  expect(failuresOf("unit tests", { passed: 5, failed: 2 })).toEqual(["unit tests (2)"]);
  expect(failuresOf("unit tests", { passed: 5, failed: 0 })).toEqual([]);
});

it("names the failed tests of a vitest run, and the failures outside of tests", { tags: ["slow"] }, () => {
  const folder = mkdtempSync(join(tmpdir(), "kvorum-report-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const sources = {
    rejection: 'it("leaks", () => { Promise.reject(new Error("late")); return new Promise(setImmediate); });',
    wrong: 'it("fails", () => { throw new Error("first\\nsecond"); });',
    skipped: 'it("traces", ({ skip }) => skip("there is no strace")); it.runIf(false)("other", () => {});',
    hook: 'it("passes", () => {}); afterAll(() => { throw new Error("busy"); });',
    crash:
      'it("dies", async () => { await new Promise(setImmediate); process.kill(process.pid, "SIGKILL"); });',
  };
  for (const [name, source] of Object.entries(sources))
    writeFileSync(join(folder, `${name}.test.mjs`), source);
  const report = join(folder, "report");
  const vitest = fileURLToPath(new URL("../../node_modules/vitest/vitest.mjs", import.meta.url));
  const args = [vitest, "run", "--globals", "--maxWorkers=1", ...reporterFlags(report)];
  const { status } = spawnSync(process.execPath, args, { cwd: folder, env: {} });

  expect(status).toBe(1);
  const { failed, causes } = readOutcome(report, ["exit code 1"]);
  expect(failed).toBeGreaterThan(0);
  expect(causes.toSorted()).toEqual([
    expect.stringMatching(/^Unhandled Error: .*Worker exited unexpectedly/),
    "Unhandled Rejection in rejection.test.mjs (last test: leaks): late",
    "crash.test.mjs did not run to its end",
    "import or hook failed in hook.test.mjs: busy",
    "wrong.test.mjs: fails: Error: first",
  ]);
  expect(skipsOf([report])).toBe("SKIPPED skipped.test.mjs: traces: there is no strace\n");
});

it("says how vitest ended if it left no report", () => {
  expect(readOutcome(join(tmpdir(), "kvorum-no-such-report"), ["killed by SIGKILL"])).toEqual({
    passed: 0,
    failed: 1,
    causes: ["vitest left no report", "killed by SIGKILL"],
  });
});

it("the summary has each stage's times and their total, and the causes below their stage", () => {
  const causes = ["a.test.ts did not run to its end"];
  const stages = [
    { name: "lint", ms: 1_240, cpuMs: 2_500, budgetS: 2, passed: 1, failed: 0, causes: [] },
    { name: "unit tests", ms: 181_000, cpuMs: 60_000, budgetS: 70, passed: 9, failed: 1, causes },
  ];
  const total = totalOf(stages, 182_000);
  expect(total).toMatchObject({ passed: 10, failed: 1 });
  expect(summaryOf([...stages, total]).split("\n")).toEqual([
    "     wall      CPU   budget",
    "    1.2 s    2.5 s    2.0 s  ok      lint (over its budget)",
    "  181.0 s   60.0 s   70.0 s  FAILED  unit tests",
    "                                       a.test.ts did not run to its end",
    "  182.0 s   62.5 s   72.0 s  FAILED  total",
    "",
  ]);
});

it("the summary shows no CPU time or budget where there is none", () => {
  const total = totalOf([{ name: "lint", ms: 1_240, passed: 1, failed: 0, causes: [] }], 2_000);
  expect(summaryOf([total])).toContain("    2.0 s        -        -  ok      total\n");
});

it.runIf(countsChildren)("the CPU time includes that of a child process that has ended", () => {
  const startMs = cpuMs();
  spawnSync(process.execPath, ["-e", "while (process.cpuUsage().user < 100_000);"]);
  expect(cpuMs() - startMs).toBeGreaterThanOrEqual(80);
});

it("lists the twenty most expensive files of all stages, and the total of all files", () => {
  const folder = mkdtempSync(join(tmpdir(), "kvorum-report-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const stages = {
    unit: Array.from({ length: 25 }, (_, i) => ({ path: `${i}.test.ts`, cpuMs: 100 * i })),
    integration: [{ path: "real.test.ts", cpuMs: 9_000 }],
  };
  for (const [name, costs] of Object.entries(stages))
    writeFileSync(join(folder, `${name}.files.json`), JSON.stringify({ errors: [], costs }));
  const lines = costsOf(["unit", "crashed", "integration"].map((name) => join(folder, name))).split("\n");
  expect(lines.slice(0, 2)).toEqual(["    9.0 s  real.test.ts", "    2.4 s  24.test.ts"]);
  expect(lines.slice(19)).toEqual(["    0.6 s  6.test.ts", "   39.0 s  all 26 files", ""]);
});
