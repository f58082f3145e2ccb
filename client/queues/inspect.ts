/**
 * `get` and `counts`, which need only read access.
 * @module
 */
import { timeoutError } from "../base/errors.ts";
import type { Call } from "../base/types.ts";
import { Deadline } from "../requests/deadline.ts";
import { bytes, type Codec, text } from "../values/codec.ts";
import type { OpenQueue } from "./context.ts";
import { parseError } from "./jobs/errors.ts";
import { dateOf, errorKey, formatTime, parseName, priorityOf } from "./jobs/layout.ts";
import { JobSearch, reportedMs } from "./jobs/search.ts";
import { partitionsOf, type StoredJob } from "./partition.ts";
import type { JobInfo, QueueCounts } from "./types.ts";

/** @returns undefined if the codec rejects the payload */
export async function decodeIfValid<T>(codec: Codec<T>, stored: StoredJob): Promise<T | undefined> {
  try {
    return await codec.decode(stored.value, stored.contentType);
  } catch {
    return undefined;
  }
}

export async function getJob<T>(
  { client, store }: OpenQueue<T>,
  id: string,
  given: Call,
): Promise<JobInfo<T> | null> {
  const deadline = new Deadline(store.space.caller, given);
  const call = (): Call => {
    if (deadline.leftMs > 0) return deadline.call();
    throw timeoutError("get: timed out searching the queue");
  };
  const holder = await client.at("", text).get(store.idKey(id), call());
  for await (const { prefix, key } of new JobSearch(store, id, holder?.value, call).all()) {
    const stored = await client.at(prefix, bytes).get(key, call());
    if (stored === null) continue;
    const { time, nonce, used, attempts } = parseName(key);
    const job = {
      id,
      value: await decodeIfValid(store.codec, stored),
      attempts,
      priority: priorityOf(nonce),
    };
    if (key.startsWith("failed/")) {
      const error = await client.at(prefix, text).get(errorKey(key), call());
      return {
        ...job,
        state: "failed",
        attempt: used,
        ...parseError(error?.value ?? ""),
        failedAt: dateOf(time),
      };
    }
    const dueAt = dateOf(time);
    const isDelayed = key.startsWith("delayed/") && Number(dueAt) > reportedMs(store.space);
    const unclaimed = isDelayed ? "delayed" : "waiting";
    return { ...job, state: key.startsWith("active/") ? "active" : unclaimed, attempt: used + 1, dueAt };
  }
  return null;
}

export async function countJobs<T>(queue: OpenQueue<T>, call?: Call): Promise<QueueCounts> {
  const counts = { waiting: 0, delayed: 0, active: 0, failed: 0 };
  const partitions = await partitionsOf(queue, call);
  const now = `delayed/${formatTime(1_000 * (reportedMs(queue.store.space) + 1))}`;
  // The states are counted in the order that a job passes them, so that one which advances is not missed.
  const ranges = [
    ["delayed", { prefix: "delayed/", start: now }],
    ["waiting", { prefix: "delayed/", end: now }],
    ["waiting", { prefix: "waiting/" }],
    ["active", { prefix: "active/" }],
    ["failed", { prefix: "failed/" }],
  ] as const;
  for (const [state, range] of ranges)
    for (const count of await Promise.all(partitions.map(({ keys }) => keys.count(range, call))))
      counts[state] += count;
  return counts;
}
