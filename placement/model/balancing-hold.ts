/**
 * After an operator has cancelled a rebalance, automatic balancing would start the same moves again. It is
 * therefore held for a time (ADR 141).
 * @module
 */
import { formatTimeToMs } from "#proto";
import type { JobRow } from "../state/records.ts";
import type { Model } from "./model.ts";
import { isAutomatic } from "./priority.ts";

export const balancingHoldMs = 600_000;
/** The detail of what an operator has cancelled. Only this tells it from a job that has given way. */
export const operatorCancel = "cancelled by an operator";

/** The cancelled rebalance that holds balancing now. */
export function balancingHold(model: Model): JobRow | undefined {
  const ended = model.recent.rebalancesAfter(model.nowMs - balancingHoldMs);
  return ended.findLast(({ row }) => startsHold(model, row))?.row;
}

/** A later request for a rebalance ends the hold, because the operator then wants the moves. */
export function startsHold({ state }: Model, { id, kind, detail }: JobRow): boolean {
  if (kind !== "rebalance" || detail !== operatorCancel) return false;
  return !state.jobs.values().some((job) => job.id > id && job.kind === "rebalance" && !isAutomatic(job));
}

export function holdEndTime({ finishedMicros = 0 }: JobRow): string {
  return formatTimeToMs(finishedMicros + balancingHoldMs * 1_000);
}

/** Says why no automatic balancing may start, if the operator has caused that. */
export function whyNoBalancing(model: Model): string | undefined {
  if (!model.settings.rebalance_enabled) return "rebalance_enabled is off";
  const hold = balancingHold(model);
  return hold && `the cancel of operation ${hold.id} holds automatic balancing until ${holdEndTime(hold)}`;
}
