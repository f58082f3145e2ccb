import { valueBytesMax } from "#proto";

/** Sizes, all in bytes. */
export interface TransportLimits {
  /** Largest message. Unfinished fragments of one source may take twice this. */
  readonly maxMessageBytes: number;
  /** Most bytes under way to one destination. */
  readonly windowBytes: number;
  /** Least window granted to a source, however many there are: a largest value must fit. */
  readonly minWindowBytes: number;
  /** What the server keeps for a slow connection before it cuts it; its default, 64 MiB, is ours. */
  readonly natsMaxPendingBytes: number;
}

const mebibyte = 1024 * 1024;

/** Windows for values of up to `maxValueBytes`, which changes while nodes run (R29). */
export function windowsFor(maxValueBytes: number): Pick<TransportLimits, "windowBytes" | "minWindowBytes"> {
  // With what goes around it, and little things on their way.
  const oneBytes = maxValueBytes + mebibyte;
  // Two each, granted to all nodes of a large cluster, would be more than the server keeps: there it is one.
  return { windowBytes: Math.max(8 * mebibyte, 2 * oneBytes), minWindowBytes: oneBytes };
}

/**
 * What is sent and put together again is bounded by the largest value that can ever be set, from the start: a
 * node may not have heard yet that larger ones are allowed, and holds in its log what was written when they were.
 */
export const defaultLimits: TransportLimits = {
  maxMessageBytes: 2 * valueBytesMax,
  ...windowsFor(mebibyte),
  natsMaxPendingBytes: 64 * mebibyte,
};
