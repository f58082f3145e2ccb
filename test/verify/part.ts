/** A part is one row of a table of checks: what it needs, what it runs, and how its end is judged. @module */
import { lastLineOf, type Outcome } from "./host.ts";
import type { Need } from "./needs.ts";

export interface Part {
  readonly name: string;
  readonly summary: string;
  /** In the order of their checks, so that nothing is installed for a part that cannot run. */
  readonly needs: readonly Need[];
  /** Each is a program with its arguments. Several run at once, one on each core. */
  readonly commands: readonly (readonly string[])[];
  /** A command that runs longer is stopped, and fails. */
  readonly limitMinutes: number;
  /** Default: `byExitCode`. */
  readonly judge?: Judge;
}

export interface Verdict {
  readonly result: "passed" | "failed" | "skipped" | "interrupted";
  /** Empty if the result needs none. */
  readonly reason: string;
}

const passed: Verdict = { result: "passed", reason: "" };

/** Judges a command that has exited. */
export type Judge = (code: number, output: string) => Verdict;

const byExitCode: Judge = (code) => (code === 0 ? passed : { result: "failed", reason: `exit code ${code}` });

/** For a command that exits with `skipCode`, and says why, if it cannot run its checks. */
export const skippedAt =
  (skipCode: number): Judge =>
  (code, output) =>
    code === skipCode ? { result: "skipped", reason: lastLineOf(output) } : byExitCode(code, output);

/** vitest exits with 0 after it has skipped tests, so each of its summaries must count only passed ones. */
export const byVitestSummary: Judge = (code, output) => {
  if (code !== 0) return byExitCode(code, output);
  const summaries = [...output.matchAll(/^ +Tests {2}(.+)$/gm)].map(([, counts = ""]) => counts);
  if (summaries.length === 0) return { result: "failed", reason: "vitest printed no summary" };
  const partial = summaries.find((counts) => !/^(\d+) passed \(\1\)$/.test(counts));
  return partial === undefined ? passed : { result: "skipped", reason: `not all tests ran: ${partial}` };
};

/** `npm audit` exits with 1 both for an advisory and for a registry that does not respond with advisories. */
export const byAuditReport: Judge = (code, output) =>
  code !== 0 && output.includes("audit endpoint returned an error")
    ? { result: "skipped", reason: "nothing was audited: the registry's audit endpoint returned an error" }
    : byExitCode(code, output);

export function verdictOf({ limitMinutes, judge = byExitCode }: Part, outcome: Outcome): Verdict {
  if (outcome.end === "exited") return judge(outcome.code, outcome.output);
  if (outcome.end === "interrupted") return { result: "interrupted", reason: "" };
  return { result: "failed", reason: `stopped at its limit of ${limitMinutes} min` };
}

/** A failure outranks an interruption, and that a skip. Of equal verdicts, the first is returned. */
export function worstOf(verdicts: readonly Verdict[]): Verdict {
  for (const result of ["failed", "interrupted", "skipped"]) {
    const verdict = verdicts.find((one) => one.result === result);
    if (verdict !== undefined) return verdict;
  }
  return passed;
}
