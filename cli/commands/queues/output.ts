/**
 * How `kvorum queues` prints queues, jobs and schedules. Their texts are escaped.
 * @module
 */

import type { QueueCounts, Schedule } from "#client";
import type { FoundJob, ListedJob } from "#client/internal";
import { toJson, utf8Of } from "#client/internal";
import { exactDuration } from "../../args/times.ts";
import type { Column } from "../../output/table.ts";
import { plainText } from "../../output/values.ts";

/** `--json` prints the whole payload. */
const payloadCharsMax = 200;

export interface QueueRow extends QueueCounts {
  readonly name: string;
  readonly schedules: number;
  readonly paused: boolean;
}

export const queueColumns: readonly Column<QueueRow>[] = [
  { title: "QUEUE", cell: ({ name }) => plainText(name) },
  ...(["waiting", "delayed", "active", "failed", "schedules"] as const).map((field) => ({
    title: field.toUpperCase(),
    cell: (row: QueueRow) => row[field],
    right: true,
  })),
  { title: "STATE", cell: ({ paused }) => (paused ? "paused" : "open") },
];

interface ScheduleRow {
  readonly name: string;
  readonly every_ms: number | undefined;
  readonly cron: string | undefined;
  readonly timezone: string | undefined;
  readonly priority: number;
  readonly attempts: number;
  readonly next_at: Date | null;
  readonly value: unknown;
}

export function scheduleRow(schedule: Schedule<Uint8Array>): ScheduleRow {
  const { name, everyMs, cron, timezone, priority, attempts, nextAt, value } = schedule;
  const timing = { every_ms: everyMs, cron, timezone };
  return { name, ...timing, priority, attempts, next_at: nextAt, value: value && payloadOf(value) };
}

export const scheduleColumns: readonly Column<ScheduleRow>[] = [
  { title: "SCHEDULE", cell: ({ name }) => plainText(name) },
  {
    title: "WHEN",
    cell: ({ every_ms: everyMs = 0, cron, timezone }) =>
      cron === undefined ? `every ${exactDuration(everyMs)}` : plainText(`${cron} (${timezone})`),
  },
  { title: "NEXT", cell: ({ next_at: nextAt }) => nextAt?.toJSON() ?? "never" },
  { title: "PRIORITY", cell: ({ priority }) => plainText(priority), right: true },
  { title: "ATTEMPTS", cell: ({ attempts }) => plainText(attempts), right: true },
];

export function failedRow({
  id,
  attempts,
  priority,
  error,
  stack,
  failedAt,
  value,
  contentType,
}: ListedJob): object {
  const payload = { value: payloadOf(value), content_type: contentType };
  return { id, attempts, priority, error, stack, failed_at: failedAt, ...payload };
}

export function failedText({ id, failedAt, attempts, priority, error, value }: ListedJob): string {
  return block(id, [
    `failed   ${failedAt.toJSON()}, at attempt ${attempts}`,
    ...(priority === 0 ? [] : [`priority ${priority}`]),
    `error    ${plainText(error)}`,
    `payload  ${payloadText(value)}`,
  ]);
}

export function jobRow(job: FoundJob): object {
  const { id, state, attempt, attempts, priority, value, contentType } = job;
  const byState =
    job.state === "failed"
      ? { error: job.error, stack: job.stack, failed_at: job.failedAt }
      : { due_at: job.dueAt };
  return {
    id,
    state,
    attempt,
    attempts,
    priority,
    ...byState,
    value: payloadOf(value),
    content_type: contentType,
  };
}

export function jobText(job: FoundJob): string {
  const byState =
    job.state === "failed"
      ? [`failed   ${job.failedAt.toJSON()}`, `error    ${plainText(job.error)}`, ...stackLines(job.stack)]
      : [`due      ${job.dueAt.toJSON()}`];
  return block(job.id, [
    `state    ${job.state}`,
    `attempt  ${job.attempt} of ${job.attempts}`,
    `priority ${job.priority}`,
    `payload  ${payloadText(job.value)}`,
    ...byState,
  ]);
}

function stackLines(stack: string): string[] {
  const lines = stack === "" ? [] : stack.split("\n");
  return lines.map((line, i) => `${i === 0 ? "stack" : ""}`.padEnd("payload  ".length) + plainText(line));
}

function block(id: string, lines: readonly string[]): string {
  return `${plainText(id)}\n${lines.map((line) => `  ${line}\n`).join("")}`;
}

function payloadOf(value: Uint8Array): unknown {
  return utf8Of(value) ?? toJson(value);
}

function payloadText(value: Uint8Array): string {
  const text = plainText(payloadOf(value));
  return text.length > payloadCharsMax ? `${text.slice(0, payloadCharsMax)}…` : text;
}
