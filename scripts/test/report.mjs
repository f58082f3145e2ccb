import { existsSync, readFileSync } from "node:fs";
import { basename } from "node:path";
import { fileURLToPath } from "node:url";

/** @typedef {{ passed: number, failed: number }} Counts */

/**
 * A stage that left no report or ran no test counts as failed.
 * @type {Counts}
 */
export const nothingRan = Object.freeze({ passed: 0, failed: 1 });

/**
 * @param {{ numPassedTests: number, numFailedTests: number, testResults: ReadonlyArray<{ status: string,
 *   assertionResults: ReadonlyArray<{ status: string }> }> }} report
 * @param {boolean} ok - vitest exited with 0
 * @returns {Counts} a file that could not even be loaded counts as one failed test
 */
export function countReport(report, ok) {
  const unloaded = report.testResults.filter(
    (file) => file.status === "failed" && !file.assertionResults.some(({ status }) => status === "failed"),
  ).length;
  const failed = report.numFailedTests + unloaded;
  if (report.numPassedTests + failed === 0) return nothingRan;
  // An error outside of every test (an unhandled rejection) fails the run without failing a test.
  return { passed: report.numPassedTests, failed: failed === 0 && !ok ? 1 : failed };
}

/**
 * @param {string} name
 * @param {Counts} counts
 * @returns {string[]}
 */
export function failuresOf(name, { failed }) {
  return failed > 0 ? [failed === 1 ? name : `${name} (${failed})`] : [];
}

/**
 * @param {string} report - path of the reports, without an extension
 * @returns {string[]} the flags that make vitest write what `readOutcome` reads
 */
export function reporterFlags(report) {
  return [
    ...["--reporter=default", "--reporter=json", `--outputFile.json=${report}.json`],
    `--reporter=${fileURLToPath(new URL("files-reporter.mjs", import.meta.url))}`,
    `--outputFile.files=${report}.files.json`,
  ];
}

/** @typedef {{ path: string, cpuMs: number }} Cost - of one test file */

/**
 * @param {string} report
 * @returns {{ errors: string[], costs: Cost[], skips: string[] }} what files-reporter.mjs has written
 */
function readFiles(report) {
  return JSON.parse(readFileSync(`${report}.files.json`, "utf8"));
}

/** @param {string[]} reports - as given to `reporterFlags`; one that is missing is left out */
function readWritten(reports) {
  return reports.filter((report) => existsSync(`${report}.files.json`)).map(readFiles);
}

/**
 * @param {string[]} reports
 * @returns {string} a line for each test that was skipped with a reason, such as a missing program
 */
export function skipsOf(reports) {
  return readWritten(reports)
    .flatMap(({ skips }) => skips.map((skip) => `SKIPPED ${skip}\n`))
    .join("");
}

const costsShown = 20;

/**
 * @param {string[]} reports
 * @returns {string} a line for each of the most expensive files, and their total with all others
 */
export function costsOf(reports) {
  const costs = readWritten(reports)
    .flatMap(({ costs }) => costs)
    .sort((a, b) => b.cpuMs - a.cpuMs);
  const total = {
    path: `all ${costs.length} files`,
    cpuMs: costs.reduce((sum, { cpuMs }) => sum + cpuMs, 0),
  };
  return [...costs.slice(0, costsShown), total]
    .map(({ path, cpuMs }) => `${secondsOf(cpuMs)}  ${path}\n`)
    .join("");
}

/** @param {number} ms */
function secondsOf(ms) {
  return `${(ms / 1000).toFixed(1).padStart(7)} s`;
}

/** @typedef {Counts & { causes: string[] }} Outcome - `causes` names the failed tests, and other failures */

/**
 * @param {string | undefined} report - as given to `reporterFlags`; a stage without one counts as one test
 * @param {string[]} badExits - how each of the stage's commands that failed has ended
 * @returns {Outcome}
 */
export function readOutcome(report, badExits) {
  const ok = badExits.length === 0;
  if (report === undefined) return { passed: ok ? 1 : 0, failed: ok ? 0 : 1, causes: badExits };
  try {
    const tests = JSON.parse(readFileSync(`${report}.json`, "utf8"));
    const causes = [...failedTests(tests.testResults), ...readFiles(report).errors];
    const counts = countReport(tests, ok);
    if (counts.failed === 0 || causes.length > 0) return { ...counts, causes };
    return { ...counts, causes: [counts.passed === 0 ? "no test ran" : "no test failed", ...badExits] };
  } catch {
    return { ...nothingRan, causes: ["vitest left no report", ...badExits] };
  }
}

/**
 * @param {ReadonlyArray<{ name: string, assertionResults: ReadonlyArray<{ status: string, fullName: string,
 *   failureMessages: string[] }> }>} files
 * @returns {string[]} each failed test, with the first line of its error
 */
function failedTests(files) {
  return files.flatMap(({ name, assertionResults }) =>
    assertionResults
      .filter(({ status }) => status === "failed")
      .map(({ fullName, failureMessages: [message = ""] }) => {
        return `${basename(name)}: ${fullName}: ${message.split("\n", 1)[0]?.slice(0, 300)}`;
      }),
  );
}

/**
 * @typedef {object} Times
 * @property {number} ms - the wall time
 * @property {number | undefined} [cpuMs] - the CPU time of all its processes, where the system reports it
 * @property {number | undefined} [budgetS] - the CPU time that it should stay within
 */

/** @typedef {Outcome & Times & { name: string }} Result - of one stage */

/**
 * @param {ReadonlyArray<Result>} stages
 * @param {number} ms - the wall time of the run, in which stages overlap
 * @returns {Result} the sums, without a time that one of the stages lacks
 */
export function totalOf(stages, ms) {
  const sum = (/** @type {"passed" | "failed" | "cpuMs" | "budgetS"} */ field) =>
    stages.reduce((total, stage) => total + (stage[field] ?? 0), 0);
  const sumOfAll = (/** @type {"cpuMs" | "budgetS"} */ field) =>
    stages.every((stage) => stage[field] !== undefined) ? sum(field) : undefined;
  const times = { ms, cpuMs: sumOfAll("cpuMs"), budgetS: sumOfAll("budgetS") };
  return { name: "total", ...times, passed: sum("passed"), failed: sum("failed"), causes: [] };
}

/** The full list is in the stage's own output. */
const causesMax = 10;

/**
 * @param {ReadonlyArray<Result>} stages
 * @returns {string} a line for each stage with its times, followed by the causes of its failure
 */
export function summaryOf(stages) {
  const lines = stages.flatMap(({ name, ms, cpuMs, budgetS, failed, causes }) => {
    const budgetMs = budgetS === undefined ? undefined : budgetS * 1000;
    const times = [ms, cpuMs, budgetMs].map((time) => (time === undefined ? "        -" : secondsOf(time)));
    const isOver = cpuMs !== undefined && budgetMs !== undefined && cpuMs > budgetMs;
    const more = causes.length > causesMax ? [`and ${causes.length - causesMax} more`] : [];
    return [
      `${times.join("")}  ${failed > 0 ? "FAILED" : "ok    "}  ${name}${isOver ? " (over its budget)" : ""}`,
      ...[...causes.slice(0, causesMax), ...more].map((cause) => `${" ".repeat(39)}${cause}`),
    ];
  });
  return `${["     wall      CPU   budget", ...lines].join("\n")}\n`;
}
