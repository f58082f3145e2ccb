/**
 * The stored schedules of a queue. Each has two keys in the first partition, which are written together: a
 * small record that all workers watch, and the payload of its jobs.
 * @module
 */
import { kindOf } from "../arguments/check.ts";
import { msOf } from "../arguments/duration.ts";
import { badParameter } from "../base/errors.ts";
import type { Call, Entry, Value } from "../base/types.ts";
import { Deadline } from "../requests/deadline.ts";
import { op } from "../requests/operations.ts";
import { TxRoot } from "../transactions/callback/view.ts";
import { sendTransaction } from "../transactions/txn.ts";
import { compare } from "../values/bounds.ts";
import { textOf, toBytes } from "../values/bytes.ts";
import { bytes, type Codec } from "../values/codec.ts";
import type { OpenQueue } from "./context.ts";
import { decodeIfValid } from "./inspect.ts";
import { attemptsDefault } from "./jobs/layout.ts";
import type { CronFunction } from "./jobs/types.ts";
import type { Schedule, ScheduleOptions } from "./types.ts";

/** Limit of a queue's schedules. Every worker keeps all their records in memory, and receives each change. */
export const schedulesMax = 1_000;
export const recordPrefix = "schedules/";
export const templatePrefix = "templates/";

type Timing =
  | { readonly everyMs: number; readonly cron?: undefined; readonly timezone?: undefined }
  | { readonly cron: string; readonly timezone: string; readonly everyMs?: undefined };

export type ScheduleRecord = Timing & {
  readonly priority: number;
  readonly attempts: number;
  /** The time of the next job, in ms since 1970. Null after the last. */
  readonly nextMs: number | null;
};

/** @returns undefined for a malformed record, which must not stop a queue's workers */
export function parseRecord(value: Uint8Array): ScheduleRecord | undefined {
  try {
    const record = JSON.parse(textOf(value)) as ScheduleRecord;
    return record.nextMs === null || Number.isFinite(record.nextMs) ? record : undefined;
  } catch {
    return undefined;
  }
}

/**
 * The first time of a schedule that is later than `afterMs`.
 * @throws KvorumError `bad_parameter` if the cron function is missing or wrong; or what that throws
 */
export function nextTimeMs(
  name: string,
  timing: Timing,
  afterMs: number,
  cron?: CronFunction,
): number | null {
  if (timing.cron === undefined) return (Math.floor(afterMs / timing.everyMs) + 1) * timing.everyMs;
  const what = `schedule ${JSON.stringify(name)}`;
  if (!cron) throw badParameter(`${what} has a cron expression: open the queue with the option cron`);
  const next = cron(timing.cron, new Date(afterMs), timing.timezone);
  if (next === null) return null;
  if (Number(next) > afterMs) return Number(next);
  const result = new Date(Number(next)).toJSON() ?? kindOf(next);
  const expected = `a later Date than ${new Date(afterMs).toISOString()}, or null`;
  throw badParameter(`${what}: the cron function must return ${expected}, not ${result}`);
}

/**
 * Creates or replaces a schedule. If its timing is unchanged, it keeps its next time, so that it neither
 * skips nor repeats a period.
 */
export async function declareSchedule<T>(
  { client, store }: OpenQueue<T>,
  name: string,
  value: T,
  options: ScheduleOptions & Call,
): Promise<void> {
  const { every, cron, timezone = "UTC", priority = 0, attempts = attemptsDefault, ...call } = options;
  const timing: Timing = cron === undefined ? { everyMs: Math.ceil(msOf(every)) } : { cron, timezone };
  const deadline = new Deadline(store.space.caller, call);
  const payload = await store.encode(value, "schedule");
  const prefix = store.prefixOf(0);
  await client.transaction(async (inView) => {
    const tx = TxRoot.unprefixed(inView, store.space.keyspace, prefix);
    const entry = await tx.at(prefix, bytes).get(recordPrefix + name);
    if (!entry && (await client.count({ prefix: prefix + recordPrefix }, deadline.call())) >= schedulesMax)
      throw badParameter(`schedule: the queue has ${schedulesMax} schedules, the limit; unschedule one`);
    // The reading follows the read, so the next time is after every period that has had its job.
    await store.readings.take(deadline.call());
    const firstMs = nextTimeMs(name, timing, store.clock.reachedMs, store.cron);
    const stored = entry ? parseRecord(entry.value) : undefined;
    const nextMs = stored && isSameTiming(stored, timing) ? stored.nextMs : firstMs;
    const record = { ...timing, priority, attempts, nextMs };
    // Workers declare their schedules when they start, also in a full keyspace, which rejects the writes.
    if (JSON.stringify(stored) === JSON.stringify(record)) {
      const template = await tx.at(prefix, bytes).get(templatePrefix + name);
      if (template && (await holdsPayload(template, payload))) return;
    }
    tx.at(prefix).put(recordPrefix + name, record);
    tx.at(prefix, payload).put(templatePrefix + name, "");
  }, deadline.call());
}

async function holdsPayload(
  { value, contentType }: Entry<Uint8Array>,
  payload: Codec<Value>,
): Promise<boolean> {
  const wanted = toBytes(await payload.encode(""));
  return compare(value, wanted) === 0 && contentType === payload.contentType;
}

function isSameTiming(a: Timing, b: Timing): boolean {
  return a.everyMs === b.everyMs && a.cron === b.cron && a.timezone === b.timezone;
}

export async function* listSchedules<T>(
  { client, store }: OpenQueue<T>,
  call?: Call,
): AsyncGenerator<Schedule<T>> {
  const keys = client.at(store.prefixOf(0), bytes);
  const entries = await keys.scan({ prefix: recordPrefix }, call).toArray();
  const records = new Map(entries.map(({ key, value }) => [key, parseRecord(value)]));
  for await (const template of keys.scan({ prefix: templatePrefix }, call)) {
    const name = template.key.slice(templatePrefix.length);
    const record = records.get(recordPrefix + name);
    if (record === undefined) continue;
    const { priority, attempts, nextMs } = record;
    yield {
      name,
      value: await decodeIfValid(store.codec, template),
      ...(record.cron === undefined
        ? { everyMs: record.everyMs }
        : { cron: record.cron, timezone: record.timezone }),
      priority,
      attempts,
      nextAt: nextMs === null ? null : new Date(nextMs),
    };
  }
}

export async function deleteSchedule<T>(
  { store }: OpenQueue<T>,
  name: string,
  call?: Call,
): Promise<boolean> {
  const then = [recordPrefix, templatePrefix].map((kind) => op.delete(store.prefixOf(0) + kind + name));
  const { results } = await sendTransaction(store.space, { then }, true, call);
  return results[0]?.deleted === true;
}
