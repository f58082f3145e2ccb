/**
 * The keys of a queue, which are a stored format (docs/internals/queue-format.md). A job is one key, whose
 * value is the payload. The key holds all else, so each change of state renames it.
 *
 * The previous release's workers parse and rename the same keys. They copy a name's nonce and id unread, so
 * what must outlast their moves is stored inside the nonce's field.
 * @module
 */
import { toHex } from "../../base/hex.ts";
import { escapeKey } from "../../values/bytes.ts";

export const partitionsMax = 64;
export const attemptsDefault = 10;
export const priorityMax = 9_999_999;
/** The longest TTL that servers accept. With a delay of this length, a job's time keeps its 16 digits. */
export const spanMsMax: number = 3_650 * 864e5;

/** The key that exists in every partition of a paused queue. */
export const pausedKey = "paused";

/**
 * A search by id reads the delayed jobs that are due within this time, which covers the default backoff. A
 * move that delays a job for longer writes a hint.
 */
export const unhintedDelayMsMax = 3_600_000;

/** The last part of a job's key. */
export interface JobName {
  /** When the job is due, or has failed: 16 digits of µs since 1970. */
  readonly time: string;
  /** The job's unique nonce, which is the same in all states. It holds the job's origin and priority. */
  readonly nonce: string;
  /** The producer's `traceparent`, or empty. */
  readonly trace: string;
  /** The attempts that have ended. */
  readonly used: number;
  /** The job may have killed its last worker, so its next attempt runs alone. */
  readonly isSuspect: boolean;
  readonly attempts: number;
  /** The job's id; empty if the nonce serves as the id. */
  readonly id: string;
}

/** Where a job was added. It is found there without a search until a worker claims it. */
export interface Origin {
  readonly partition: number;
  readonly time: string;
  readonly priority: number;
}

/** The start of all keys of a partition. They share a hash tag, so they are in one slot. */
export function partitionPrefix(prefix: string, queue: string, partition: number): string {
  return `${prefix}queues/{${escapeKey(queue)}/${partition}}/`;
}

/** @param random - 16 hex digits */
export function formatNonce(random: string, { partition, time, priority }: Origin): string {
  const origin = toHex(partition, 2) + toHex(Number(time), 14);
  return random + origin + (priority === 0 ? "" : `p${priority}`);
}

/** @returns undefined for the nonce of a job that 0.6.0 has stored, which is only random */
export function originOf(nonce: string): Origin | undefined {
  const [, partition, time] = /^[\da-f]{16}([\da-f]{2})([\da-f]{14})(p-?\d{1,7})?$/.exec(nonce) ?? [];
  if (partition === undefined || time === undefined) return undefined;
  return {
    partition: Number.parseInt(partition, 16),
    time: formatTime(Number.parseInt(time, 16)),
    priority: priorityOf(nonce),
  };
}

export function priorityOf(nonce: string): number {
  return Number(/p(-?\d{1,7})$/.exec(nonce)?.[1] ?? 0);
}

/** The second field of a name. The key of the job's id holds the same text. */
export function nonceField({ nonce, trace }: Pick<JobName, "nonce" | "trace">): string {
  return trace ? `${nonce};${trace}` : nonce;
}

/** @param field - the result of `nonceField` */
export function nonceIn(field: string): string {
  return field.replace(/;.*/s, "");
}

export function formatName(name: JobName): string {
  const used = name.isSuspect ? `+${name.used}` : name.used;
  return `${name.time}/${nonceField(name)}/${used}/${name.attempts}/${name.id}`;
}

/**
 * Never throws, so that a malformed key cannot block its queue.
 * @param key - a job's key, without the partition's prefix
 */
export function parseName(key: string): JobName {
  const unranked = nameIn(key).replace(/^[-~]\d{7}\./, "");
  const [time = "", field = time, used = "", attempts, ...id] = unranked.split("/");
  const nonce = nonceIn(field);
  return {
    time,
    nonce,
    trace: field.slice(nonce.length + 1),
    used: Number(used) || 0,
    isSuspect: used.startsWith("+"),
    attempts: Number(attempts) || attemptsDefault,
    id: id.join("/"),
  };
}

/**
 * The name in a job's key, with its rank if it has one. It follows the state, and the worker of an active job
 * or the id of a failed one.
 */
export function nameIn(key: string): string {
  return key.replace(/^((active|failed)\/)?[^/]*\//, "");
}

/** The id by which users know a job. */
export function idOf({ id, nonce }: JobName): string {
  return id || nonce;
}

/**
 * Precedes the time of a waiting job, so that keys sort by falling priority and then by time. The digits of
 * a time without a rank sort between `-` and `~`.
 */
export function rankOf(priority: number): string {
  if (priority === 0) return "";
  const sign = priority > 0 ? "-" : "~";
  const order = priority > 0 ? priorityMax - priority : -priority;
  return `${sign}${`${order}`.padStart(7, "0")}.`;
}

export function waitingKey(name: JobName): string {
  return `waiting/${rankOf(priorityOf(name.nonce))}${formatName(name)}`;
}

export function delayedKey(name: JobName): string {
  return `delayed/${formatName(name)}`;
}

export function failedPrefix(id: string): string {
  return `failed/${escapeKey(id)}/`;
}

/** The key that holds the last error of the job at a key under `failed/`. */
export function errorKey(failedKey: string): string {
  return failedKey.replace("failed", "errors");
}

/** A hint's key ends with a time at which a job with this id may be due. */
export function hintPrefix(id: string): string {
  return `postponed/${escapeKey(id)}/`;
}

export function formatTime(micros: number): string {
  return `${Math.ceil(micros)}`.padStart(16, "0");
}

export function dateOf(time: string): Date {
  return new Date(Number(time) / 1_000);
}

/** The number in a key under `partitions/`; 0 for any other key. */
export function partitionsIn(key: string): number {
  return Math.min(partitionsMax, Number(/^partitions\/(\d+)$/.exec(key)?.[1] ?? 0));
}
