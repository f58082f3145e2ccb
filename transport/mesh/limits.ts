import { valueBytesMax } from "#proto";

/** Size limits of the transport. */
export interface TransportLimits {
  /** Largest message. The incomplete fragmented messages of one source may use twice this much memory. */
  readonly maxMessageBytes: number;
  /** Maximum bytes in flight to one destination. */
  readonly windowBytes: number;
  /** Minimum window granted to a source, however many there are. The largest value must fit into it. */
  readonly minWindowBytes: number;
  /**
   * The server's `max_pending`: it disconnects a slow consumer beyond this backlog. Defaults to the server's
   * default, 64 MiB. It applies only to clients, not to the routes between servers.
   */
  readonly natsMaxPendingBytes: number;
}

const mebibyte = 1024 * 1024;

/** Window sizes for values of up to `maxValueBytes`, a setting that can change at run time (R29). */
export function windowsFor(maxValueBytes: number): Pick<TransportLimits, "windowBytes" | "minWindowBytes"> {
  // One value, plus its framing and some small messages in flight.
  const oneValueBytes = maxValueBytes + mebibyte;
  // The minimum fits only one value: two for every node of a large cluster would exceed the server's buffer.
  return { windowBytes: Math.max(8 * mebibyte, 2 * oneValueBytes), minWindowBytes: oneValueBytes };
}

/**
 * The message limit follows the upper bound of `max_value_bytes`, not its current value. A node may not know
 * yet that the setting was raised, and its log may hold values that an earlier setting allowed.
 */
export const defaultLimits: TransportLimits = {
  maxMessageBytes: 2 * valueBytesMax,
  ...windowsFor(mebibyte),
  natsMaxPendingBytes: 64 * mebibyte,
};
