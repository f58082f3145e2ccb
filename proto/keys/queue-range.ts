/**
 * Recognises the partitions of queues by their keys (docs/internals/queue-format.md). Each step of a job is a
 * transaction within one partition, which is therefore cheapest in one shard.
 * @module
 */
import { latin1Of, prefixEnd } from "../codec/bytes.ts";

const prefixPattern = /queues\/\{[^{}]+\/\d+\}\//;
/** `0` is the byte after `/`. */
const boundPattern = /queues\/\{[^{}]+\/\d+\}[/0]$/;

interface QueueRange {
  readonly start: Uint8Array;
  readonly end: Uint8Array;
}

/** The range of the partition to which a key belongs, if any. */
export function queueRangeOf(key: Uint8Array): QueueRange | undefined {
  const match = prefixPattern.exec(latin1Of(key));
  if (match === null) return undefined;
  const start = Uint8Array.from(key.subarray(0, match.index + match[0].length));
  const end = prefixEnd(start);
  return end && { start, end };
}

/** Whether a boundary is the start or the end of a partition. */
export function isQueueBound(boundary: Uint8Array): boolean {
  return boundPattern.test(latin1Of(boundary));
}

/** The range of the partition that a boundary divides, if any. */
export function queueCutBy(boundary: Uint8Array): QueueRange | undefined {
  return isQueueBound(boundary) ? undefined : queueRangeOf(boundary);
}
