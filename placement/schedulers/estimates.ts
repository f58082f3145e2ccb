/** The remaining time and the progress of operations, jobs and plans, from measured timings. @module */
import type { NodeId } from "#proto";
import { transfersMax } from "../checkers/jobs.ts";
import type { Model } from "../model/model.ts";
import { copyOf, timedBytesMin } from "../model/timings.ts";
import { limitedNodes } from "../operators/move-limiter.ts";
import type { JobRow, OperationRow, Step, Task } from "../state/records.ts";

export interface Estimate {
  readonly etaMs: number;
  /** The time rests on an assumed rate, because no copy has been measured. */
  readonly isAssumed: boolean;
}

/** What remains of one move or other operation. */
interface Remaining extends Estimate {
  /** The part of `etaMs` until the copy is complete, during which `max_concurrent_moves` counts it. */
  readonly limitedMs: number;
  /** From 0 to 1. */
  readonly progress: number;
}

type Work = Pick<Task, "action" | "from" | "to" | "bytes">;

/** The duration of a kind of step that has not been measured. */
const assumedStepMs = 100;
/** The share of `move_bytes_per_s` that one copy is assumed to reach. */
const assumedRateShare = 1 / 4;
/** In a progress, each step counts like this many bytes, so that empty shards make progress too. */
const stepBytes = 16 * 1024;

const stepsOf: Readonly<Record<Task["action"], readonly Step["kind"][]>> = {
  move: ["conf", "caughtUp", "handOver", "conf", "conf", "gone"],
  transfer_leader: ["transfer"],
  split: ["suggest", "split"],
};

/** @param ownBytesPerMs - the rate of this copy, if it has been measured */
function estimateSteps(
  { timings, settings }: Model,
  kinds: readonly Step["kind"][],
  bytes: number,
  ownBytesPerMs?: number,
): Omit<Remaining, "progress"> {
  const limit = settings.move_bytes_per_s / 1_000;
  const measured = ownBytesPerMs ?? timings.bytesPerMs;
  const copyMs = bytes / Math.min(limit, measured ?? limit * assumedRateShare);
  let etaMs = 0;
  let limitedMs = 0;
  for (const kind of kinds) {
    const stepMs = timings.stepMs.get(kind) ?? assumedStepMs;
    etaMs += kind === "caughtUp" ? Math.max(stepMs, copyMs) : stepMs;
    if (kind === "caughtUp") limitedMs = etaMs;
  }
  return { etaMs: Math.round(etaMs), limitedMs, isAssumed: measured === undefined && bytes >= timedBytesMin };
}

/** Estimates a step of a plan or a task that has not started. */
export function estimateWork(model: Model, { action, bytes }: Pick<Work, "action" | "bytes">): Remaining {
  return { ...estimateSteps(model, stepsOf[action], bytes), progress: 0 };
}

export function estimateOperation(model: Model, row: OperationRow): Remaining {
  const kinds = row.steps.map(({ kind }) => kind);
  const left = kinds.slice(row.at);
  const bytes = kinds.includes("caughtUp") ? (row.move?.bytes ?? 0) : 0;
  const copy = row.state === "running" ? copyOf(model.timings, row) : undefined;
  // The size is an estimate, which the copy can exceed.
  const leftBytes = left.includes("caughtUp") ? Math.max(0, bytes - (copy?.bytes ?? 0)) : 0;
  const leftShare = (leftBytes + left.length * stepBytes) / Math.max(1, bytes + kinds.length * stepBytes);
  return { ...estimateSteps(model, left, leftBytes, copy?.bytesPerMs), progress: 1 - leftShare };
}

export function estimatePlan(model: Model, steps: readonly Work[]): Estimate {
  return combine(
    model,
    steps.map((step) => [step, estimateWork(model, step)]),
  );
}

export function estimateJob(model: Model, { tasks }: JobRow): Estimate {
  const unfinished = tasks.filter(({ state }) => state === "waiting" || state === "running");
  return combine(
    model,
    unfinished.map((task) => [task, estimateTask(model, task)]),
  );
}

/** The copied share of a job's bytes. Undefined if it has no moves. */
export function copiedShare(model: Model, { kind, tasks }: JobRow): number | undefined {
  // A decommission replaces a failed task by another.
  const counted = tasks.filter(({ state }) => kind !== "decommission" || state !== "failed");
  if (!counted.some(({ action }) => action === "move")) return undefined;
  let totalBytes = 0;
  let doneBytes = 0;
  for (const task of counted) {
    const bytes = task.bytes + stepsOf[task.action].length * stepBytes;
    totalBytes += bytes;
    doneBytes += bytes * (task.state === "done" ? 1 : estimateTask(model, task).progress);
  }
  return doneBytes / totalBytes;
}

/** Another operation may be doing the task's work, such as a repair during a decommission. */
function estimateTask(model: Model, task: Task): Remaining {
  const running = model.shards.get(task.shard)?.operation;
  const isSameWork = task.action === "move" && running?.move?.from === task.from;
  return isSameWork ? estimateOperation(model, running) : estimateWork(model, task);
}

/** Moves take as long as those of the busiest node, which runs `max_concurrent_moves` copies at a time. */
function combine(model: Model, parts: readonly (readonly [Work, Remaining])[]): Estimate {
  const busyMs = new Map<NodeId, number>();
  let movesMs = 0;
  let transfers = 0;
  for (const [work, { etaMs, limitedMs }] of parts) {
    if (work.action !== "move") {
      transfers += 1;
      continue;
    }
    for (const node of limitedNodes(model, work)) {
      const copiedAtMs = (busyMs.get(node) ?? 0) + limitedMs / model.settings.max_concurrent_moves;
      busyMs.set(node, copiedAtMs);
      movesMs = Math.max(movesMs, etaMs, copiedAtMs + etaMs - limitedMs);
    }
  }
  return {
    etaMs: Math.round(movesMs + Math.ceil(transfers / transfersMax) * transferEtaMs(model)),
    isAssumed: parts.some(([, { isAssumed }]) => isAssumed),
  };
}

export function transferEtaMs(model: Model): number {
  return estimateWork(model, { action: "transfer_leader", bytes: 0 }).etaMs;
}
