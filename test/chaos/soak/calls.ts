/** What the workloads of a soak share. @module */
import { type Kvorum, KvorumError } from "#client";
import type { Random } from "#runtime";
import type { Run } from "../run.ts";

export interface Context {
  readonly run: Run;
  readonly kv: Kvorum;
  readonly random: Random;
}

export type Outcome = "acknowledged" | "not applied" | "unknown";

/** Awaits a call, and counts a failure that faults can cause. @throws any other error */
export async function outcomeOf(run: Run, call: Promise<unknown>): Promise<Outcome> {
  try {
    await call;
    return "acknowledged";
  } catch (error) {
    if (!KvorumError.is(error) || !error.retryable) throw error;
    run.count(`calls that failed with ${error.code}`);
    return error.outcome === "unknown" ? "unknown" : "not applied";
  }
}

/** Whether a write with this outcome may have taken effect this many times (R23, R24). */
export function permits(outcome: Outcome, times: number): boolean {
  return outcome === "unknown" ? times <= 1 : times === (outcome === "acknowledged" ? 1 : 0);
}

/** Runs `step` in several loops, each with a mean pause of a second, until the run ends. */
export async function inLoops(
  { run, random }: Context,
  loops: number,
  step: () => Promise<unknown>,
): Promise<void> {
  await Promise.all(Array.from({ length: loops }, () => run.repeat(random, 1_000, step)));
}
