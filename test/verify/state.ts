/** The latest result of each part, which outlives the run. @module */
import { type Checkout, type Host, UsageError } from "./host.ts";

export const statePath = ".cache/verify/state.json";

const results = ["passed", "failed", "skipped", "interrupted"] as const;
export type Result = (typeof results)[number];

/** How far a simulator part has come. */
export interface SeedProgress {
  readonly from: number;
  readonly batchSeeds: number;
  /** The first seed of each batch that has passed. */
  readonly passed: readonly number[];
}

export interface Row extends Checkout {
  readonly result: Result;
  readonly ms: number;
  /** The options that affect the part, as the table shows them. */
  readonly options: string;
  readonly isShort: boolean;
  /** Why the part did not pass. Empty if it did. */
  readonly reason: string;
  readonly progress?: SeedProgress;
}

/** @throws UsageError if the file is damaged */
export function readRows(host: Host): ReadonlyMap<string, Row> {
  const damaged = (why: string): UsageError =>
    new UsageError(`${statePath} is damaged: ${why}; delete it, which discards the earlier results`);
  let state: unknown;
  try {
    state = JSON.parse(host.read(statePath) ?? "{}");
  } catch (error) {
    throw damaged((error as Error).message);
  }
  if (!isObject(state)) throw damaged("it holds no object");
  const rows = new Map<string, Row>();
  for (const [name, row] of Object.entries(state)) {
    if (!isRow(row)) throw damaged(`the entry "${name}" is not a result`);
    rows.set(name, row);
  }
  return rows;
}

/** Reads the file again, so that a concurrent run of other parts keeps its rows. */
export function saveRow(host: Host, name: string, row: Row): void {
  host.write(statePath, `${JSON.stringify({ ...Object.fromEntries(readRows(host)), [name]: row })}\n`);
}

function isObject(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

function isRow(row: unknown): row is Row {
  if (!isObject(row)) return false;
  const { result, ms, commit, options, reason, isClean, isShort, progress } = row;
  return (
    results.some((known) => known === result) &&
    typeof ms === "number" &&
    [commit, options, reason].every((field) => typeof field === "string") &&
    [isClean, isShort].every((field) => typeof field === "boolean") &&
    (progress === undefined || isProgress(progress))
  );
}

function isProgress(progress: unknown): boolean {
  if (!isObject(progress)) return false;
  const { from, batchSeeds, passed } = progress;
  return (
    Array.isArray(passed) && [from, batchSeeds, ...passed].every((n) => Number.isSafeInteger(n) && n > 0)
  );
}
