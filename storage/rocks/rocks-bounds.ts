import type { Range } from "../engine.ts";

/** A range in the form that the binding expects. */
export interface Bounds {
  readonly gte?: Uint8Array;
  readonly lt?: Uint8Array;
}

/** Returns undefined if the bounds make the range empty. Such a range must not be passed to the binding. */
export function boundsOf(range: Range): Bounds | undefined {
  const { start, end } = range;
  if (end !== undefined && Buffer.compare(start, end) >= 0) return undefined;
  return {
    ...(start.length > 0 && { gte: start }),
    ...(end !== undefined && { lt: end }),
  };
}
