/**
 * When the page Queues counts a queue and loads its jobs, and how it shows a payload.
 * @module
 */
import type { QueueCounts } from "#client";
import { utf8Of } from "#client/internal";
import { bytes } from "./format.ts";
import { visible } from "./keys.ts";

/** A count reads every key of the queue, so an open page counts at most this many jobs of one a second. */
const jobsPerSecond = 2_000;
/** The pause between two loads of a small queue or list. */
export const pauseMs = 5_000;
/** An open list of jobs loads at most this much of their payloads a second. */
const payloadBytesPerSecond = 100_000;
const payloadCharsMax = 160;

export interface CountedQueue extends QueueCounts {
  readonly name: string;
  /** When the count ended. */
  readonly atMs: number;
}

/**
 * Counts the named queues one after another. A large one keeps its earlier counts until it is due.
 * @param earlier - receives each count at once, so that the failure of a later one does not repeat it
 */
export async function countQueues(
  names: readonly string[],
  earlier: Map<string, CountedQueue>,
  count: (name: string) => Promise<QueueCounts>,
  nowMs: () => number,
): Promise<CountedQueue[]> {
  const counted: CountedQueue[] = [];
  for (const name of names) {
    let queue = earlier.get(name);
    if (queue === undefined || nowMs() >= dueMs(queue))
      queue = { name, ...(await count(name)), atMs: nowMs() };
    earlier.set(name, queue);
    counted.push(queue);
  }
  return counted;
}

function dueMs({ atMs, waiting, delayed, active, failed }: CountedQueue): number {
  return atMs + (1_000 * (waiting + delayed + active + failed)) / jobsPerSecond;
}

/** The pause before these jobs are loaded again. */
export function pauseMsAfter(jobs: readonly { readonly value: Uint8Array }[]): number {
  const loadedBytes = jobs.reduce((sum, { value }) => sum + value.length, 0);
  return Math.max(pauseMs, (1_000 * loadedBytes) / payloadBytesPerSecond);
}

/** Like `visible`, but keeps the line breaks of a message and the backslashes of JSON. */
export function readable(text: string): string {
  return text.replace(/[^\\\n]+/g, visible);
}

/** The start of a text, or the size of other bytes. */
export function payloadText(payload: Uint8Array): string {
  const text = utf8Of(payload);
  if (text === undefined || text === "") return `(${bytes(payload.length)})`;
  const start = [...text.slice(0, 2 * payloadCharsMax)].slice(0, payloadCharsMax).join("");
  return readable(start) + (start.length < text.length ? "…" : "");
}
