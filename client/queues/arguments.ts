/**
 * What the methods of a queue accept, beyond those that a transaction's queue has too (R66).
 * @module
 */
import * as a from "../arguments/arguments.ts";
import { type Check, fields, mismatch, nullable, type Signature, type Table } from "../arguments/check.ts";
import { parseDuration } from "../arguments/duration-grammar.ts";
import { badParameter } from "../base/errors.ts";
import {
  adding,
  call,
  callOptions,
  integerUpTo,
  options,
  shortText,
  span,
  textUpTo,
} from "./jobs/arguments.ts";
import type { Rate, ScheduleOptions, WorkOptions } from "./types.ts";

const periodMsMin = 1_000;

const rating: Table<Rate> = { jobs: integerUpTo(1e9), per: span };

const working: Table<WorkOptions<unknown>> = {
  concurrency: integerUpTo(1e6),
  signal: call.signal,
  ttl: span,
  backoff: span,
  timeout: span,
  rate: fields(rating, ({ jobs, per }, _, own) => {
    if (jobs === undefined || per === undefined) throw badParameter(`${own} needs both jobs and per`);
  }),
  onError: nullable(a.callback),
};

const scheduling: Table<ScheduleOptions> = {
  every: (given, own, warn) =>
    parseDuration(`${span(given, own, warn)}`) >= periodMsMin ? given : mismatch(own, "at least 1s", given),
  cron: textUpTo(256),
  timezone: shortText,
  priority: adding.priority,
  attempts: adding.attempts,
};

const scheduleOptions: Check = fields({ ...call, ...scheduling }, ({ every, cron, timezone }, _, own) => {
  if ((every === undefined) === (cron === undefined)) throw badParameter(`${own} needs either every or cron`);
  if (every !== undefined && timezone !== undefined) throw badParameter(`${own}.timezone needs cron`);
});

/** Checks a schedule's name. Its limit leaves room for a time in the ids of the schedule's jobs. */
const scheduleName = textUpTo(100);
const plain = { options: callOptions };
const byId = { id: shortText, options: callOptions };

export const methods: Record<"throwing" | "rejecting", Record<string, Signature>> = {
  throwing: { failed: plain, schedules: plain },
  rejecting: {
    add: { value: a.value, options: options({ ...call, ...adding }) },
    get: byId,
    cancel: byId,
    schedule: { name: scheduleName, value: a.value, options: scheduleOptions },
    unschedule: { name: scheduleName, options: callOptions },
    pause: plain,
    resume: plain,
    isPaused: plain,
    work: { handler: a.callback, options: options(working) },
    counts: plain,
    retry: byId,
    remove: byId,
  },
};
