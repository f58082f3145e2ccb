import {
  type Claim,
  type CountedRange,
  emptyTxn,
  type KeyBounds,
  latin1Of,
  slotBytes,
  type Txn,
} from "#proto";

/** Bounds as strings from `latin1Of`, which sort like their bytes. An empty `end` is unbounded. */
interface Span {
  readonly start: string;
  readonly end: string;
}

/** A span of encoded keys, narrowed in a hash keyspace to the user keys in `keys`. */
export interface LockedRange extends Span {
  readonly keys: Span | undefined;
}

/** What a command reads and writes, and so what a part locks. */
export interface Footprint {
  /** Encoded keys as strings. The value is true for a key that may be written. */
  readonly keys: ReadonlyMap<string, boolean>;
  /** Ranges are only read. */
  readonly ranges: readonly LockedRange[];
}

const noKeys: ReadonlyMap<string, boolean> = new Map();
/** Starts the name of a claim's lock. No byte is this high, so the lock is in the way of no key or range. */
const claimMark = "\u0100";

/** Covers both branches, because the branch is not known until the decision. */
export function footprintOf(txn: Txn, ranges: readonly CountedRange[], claim?: Claim): Footprint {
  const keys = new Map<string, boolean>();
  if (claim !== undefined) keys.set(claimMark + latin1Of(claim.key), true);
  for (const { key } of txn.if) keys.set(latin1Of(key), false);
  for (const { kind, key } of [...txn.then, ...txn.else]) {
    const name = latin1Of(key);
    keys.set(name, kind !== "get" || keys.get(name) === true);
  }
  return { keys, ranges: ranges.map(lockedRange) };
}

export function claimFootprint(claim: Claim): Footprint {
  return footprintOf(emptyTxn, [], claim);
}

export function keyFootprint(key: Uint8Array, access: "read" | "write"): Footprint {
  return { keys: new Map([[latin1Of(key), access === "write"]]), ranges: [] };
}

export function rangeFootprint(range: CountedRange): Footprint {
  return { keys: noKeys, ranges: [lockedRange(range)] };
}

export function covers(range: LockedRange, name: string): boolean {
  if (name.startsWith(claimMark)) return false;
  return contains(range, name) && (range.keys === undefined || contains(range.keys, name.slice(slotBytes)));
}

/** May be true for ranges of a hash keyspace that share only slots. */
export function mayOverlap(a: Span, b: Span): boolean {
  return (b.end === "" || a.start < b.end) && (a.end === "" || b.start < a.end);
}

function contains({ start, end }: Span, name: string): boolean {
  return name >= start && (end === "" || name < end);
}

function lockedRange(range: CountedRange): LockedRange {
  return { ...spanOf(range), keys: range.keys && spanOf(range.keys) };
}

function spanOf({ start, end }: KeyBounds): Span {
  return { start: latin1Of(start), end: latin1Of(end) };
}
