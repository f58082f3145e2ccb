import type { ApiType } from "#proto";
import { openAdmin } from "../api/admin.ts";
import { print } from "../api/documents.ts";
import { json } from "../args/flags.ts";
import type { Context, Io } from "../command.ts";
import { CommandError, exitCodes } from "../exit-codes.ts";
import { assumptionText, durationText } from "./plan.ts";
import { show } from "./table.ts";

const drawMs = 250;
const pollMs = 1_000;
/** Consecutive polls that may fail, for example while placement elects a leader. */
export const failuresMax = 30;
const barColumns = 24;

/**
 * Polls an operation until it finishes. Progress goes to stderr: a bar on a terminal, lines otherwise.
 * Interrupting the command does not cancel the operation.
 * @throws CommandError if the operation failed or was cancelled
 */
export async function follow(context: Context, id: string, done: string): Promise<number> {
  const { io } = context;
  const display = progressDisplay(io);
  let failures = 0;
  for (;;) {
    const found = await orOutage(openAdmin(context).getOperation(id));
    if (found instanceof CommandError) {
      failures += 1;
      if (failures > failuresMax) throw found;
      display.show({ share: 0, text: waitingText(found.message), stage: found.message });
    } else {
      failures = 0;
      if (found.state !== "running") {
        display.end();
        return ended(context, found, done);
      }
      display.show(progressOf(found));
    }
    await io.sleep(display.intervalMs);
  }
}

/** Turns the error of an unavailable cluster into a value, so that a poll can wait out an election. */
export async function orOutage<T>(request: Promise<T>): Promise<T | CommandError> {
  try {
    return await request;
  } catch (error) {
    if (error instanceof CommandError && error.exitCode === exitCodes.unavailable) return error;
    throw error;
  }
}

function ended(context: Context, operation: ApiType<"Operation">, done: string): number {
  const { id, state, detail, reason } = operation;
  const note = typeof detail === "string" ? ` (${show(detail)})` : "";
  if (state === "done") return print(context, operation, () => `${done}${note}\n`);
  if (context.values.get(json, false)) context.io.out(`${JSON.stringify(operation)}\n`);
  const why = [show(detail ?? reason), ...holdLines(operation)].join("\n  ");
  throw new CommandError(
    exitCodes.failed,
    `operation ${id} ${state === "failed" ? "failed" : `was ${state}`}: ${why}`,
  );
}

/** Says for how long a cancelled rebalance holds automatic balancing, if one does. */
export function holdLines({ balancing_held_until: until }: { balancing_held_until?: string }): string[] {
  if (until === undefined) return [];
  return [
    `automatic balancing is held until ${show(until)}; kvorum rebalance resumes it now, and kvorum config set rebalance_enabled=false keeps it off`,
  ];
}

export interface Progress {
  /** From 0 to 1; undefined if the total is unknown. */
  readonly share: number | undefined;
  readonly text: string;
  /** Without a terminal, a line is printed whenever this changes. */
  readonly stage: string;
}

export interface ProgressDisplay {
  /** The time between two polls. */
  readonly intervalMs: number;
  show(progress: Progress): void;
  end(): void;
}

/** Shows progress on stderr: a bar on a terminal, lines otherwise. */
export function progressDisplay(io: Io): ProgressDisplay {
  return io.errIsTerminal ? bar(io) : lines(io);
}

function progressOf(operation: ApiType<"Operation">): Progress {
  const share = operation.progress;
  const stage = JSON.stringify([operation.steps_done, operation.blocked_by, Math.floor(share * 10)]);
  return { share, text: statusText(operation), stage };
}

/** A progress bar that is redrawn in place. */
function bar(io: Io): ProgressDisplay {
  const erase = "\r\u001b[K";
  return {
    intervalMs: drawMs,
    show(progress) {
      const text = progress.share === undefined ? progress.text : `${barOf(progress.share)} ${progress.text}`;
      // A line that wraps could not be erased.
      io.err(erase + text.slice(0, Math.max(20, io.errColumns - 1)));
    },
    end() {
      io.err(erase);
    },
  };
}

function barOf(share: number): string {
  const full = Math.round(Math.min(1, Math.max(0, share)) * barColumns);
  return `[${"#".repeat(full)}${"-".repeat(barColumns - full)}]`;
}

/** Prints a line for each change of progress. */
function lines(io: Io): ProgressDisplay {
  let last = "";
  return {
    intervalMs: pollMs,
    show({ text, stage }) {
      if (stage === last) return;
      last = stage;
      io.err(`${text}\n`);
    },
    end() {},
  };
}

function statusText(operation: ApiType<"Operation">): string {
  const { progress, steps_done: steps, steps_total: total, eta_ms: eta, blocked_by: blocked } = operation;
  return [
    `${Math.floor(progress * 100)} %`,
    `${steps}/${total} ${total === 1 ? "step" : "steps"}`,
    ...(eta > 0 ? [`about ${durationText(eta)} left${assumptionText(operation)}`] : []),
    ...(typeof blocked === "string" ? [waitingText(blocked)] : []),
  ].join(", ");
}

export function waitingText(blocked: string): string {
  return blocked.startsWith("wait") ? blocked : `waiting: ${blocked}`;
}
