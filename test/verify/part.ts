/** A part is one row of the table: what it needs, what it runs, and how its end is judged. @module */
import { type Host, lastLineOf, type Outcome } from "./host.ts";
import type { Need } from "./needs.ts";
import type { Result, SeedProgress } from "./state.ts";

export interface Part {
  readonly name: string;
  readonly summary: string;
  /** The options that affect it. A result is kept only for the same ones. */
  readonly options: string;
  readonly isShort: boolean;
  /** In the order of their checks, so that nothing is installed for a part that cannot run. */
  readonly needs: readonly Need[];
  /** The limit of each of its commands. */
  readonly limitMs: number;
  run(context: PartContext): Promise<Verdict>;
}

export interface PartContext {
  readonly host: Host;
  readonly log: string;
  /** From the run that this one resumes. */
  readonly progress: SeedProgress | undefined;
  saveProgress(progress: SeedProgress): void;
}

export interface Verdict {
  readonly result: Result;
  readonly reason: string;
}

export const passed: Verdict = { result: "passed", reason: "" };
export const interrupted: Verdict = { result: "interrupted", reason: "" };

/** Judges a command that has exited. */
export type Judge = (code: number, output: string) => Verdict;

export const byExitCode: Judge = (code) =>
  code === 0 ? passed : { result: "failed", reason: `exit code ${code}` };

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

export function verdictOf(outcome: Outcome, limitMs: number, judge: Judge): Verdict {
  if (outcome.end === "exited") return judge(outcome.code, outcome.output);
  if (outcome.end === "interrupted") return interrupted;
  return { result: "failed", reason: `stopped at its limit of ${limitMs / 60_000} min` };
}

interface CommandPart extends Pick<Part, "name" | "summary" | "needs" | "limitMs"> {
  readonly argv: readonly string[];
  readonly judge?: Judge;
}

/** A part that is one command, and that no option affects. */
export function commandPart({ argv, judge = byExitCode, ...part }: CommandPart): Part {
  const { limitMs } = part;
  return {
    ...part,
    options: "",
    isShort: false,
    run: async ({ host, log }) => verdictOf(await host.run({ argv, limitMs, log }), limitMs, judge),
  };
}
