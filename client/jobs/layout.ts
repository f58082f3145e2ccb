/**
 * The keys of a queue, which are a stored format (docs/guides/queues.md). A job is one key, whose value is
 * the payload. The key holds all else, so each change of state renames it.
 * @module
 */
import { escapeKey } from "../values/bytes.ts";

export const partitionsMax = 64;
export const attemptsDefault = 10;

/** The last part of a job's key. Names sort by time. */
export interface JobName {
  /** When the job is due, or has failed: 16 digits of µs since 1970. */
  readonly time: string;
  /** Random, and the same in all states. */
  readonly nonce: string;
  /** The attempts that have ended. */
  readonly used: number;
  readonly attempts: number;
  /** Empty if the job was added without one. */
  readonly id: string;
}

/** The start of all keys of a partition. They share a hash tag, so they are in one slot. */
export function partitionPrefix(prefix: string, queue: string, partition: number): string {
  return `${prefix}queues/{${escapeKey(queue)}/${partition}}/`;
}

export function formatName({ time, nonce, used, attempts, id }: JobName): string {
  return [time, nonce, used, attempts, id].join("/");
}

/**
 * Never throws, so that a malformed key cannot block its queue.
 * @param key - without the partition's prefix
 */
export function parseName(key: string): JobName {
  const [time = "", nonce = time, used, attempts, ...id] = nameIn(key).split("/");
  return {
    time,
    nonce,
    used: Number(used) || 0,
    attempts: Number(attempts) || attemptsDefault,
    id: id.join("/"),
  };
}

/**
 * The name in a job's key. It follows the state, and the worker of an active job or the id of a failed one.
 */
export function nameIn(key: string): string {
  return key.replace(/^((active|failed)\/)?[^/]*\//, "");
}

/** The id by which users know a job. */
export function idOf({ id, nonce }: JobName): string {
  return id || nonce;
}

export function failedPrefix(id: string): string {
  return `failed/${escapeKey(id)}/`;
}

/** The key that holds the last error of the job at a key under `failed/`. */
export function errorKey(failedKey: string): string {
  return failedKey.replace("failed", "errors");
}

export function formatTime(micros: number): string {
  return `${Math.ceil(micros)}`.padStart(16, "0");
}

/** The number in a key under `partitions/`; 0 for any other key. */
export function partitionsIn(key: string): number {
  return Math.min(partitionsMax, Number(/^partitions\/(\d+)$/.exec(key)?.[1] ?? 0));
}
