import { containsRange, type KeyspaceDescriptor, noBytes, type ScanPage, slotAt, slotBytes } from "#proto";
import { invariant } from "#runtime";
import type { Patience, ReadPermit } from "../../core/admission/read-admission.ts";
import type { Context } from "../../core/calls/call.ts";
import type { ReadSpec } from "../../core/calls/replica-read-call.ts";
import type { Contributors, Failure } from "../../core/outcome.ts";
import { type Procedure, rejection, wait } from "../../core/procedure.ts";
import { boundaryAfter, encodedRange, isEmptyRange, laterKey } from "../../core/routes/key-ranges.ts";
import type { KeyRange, KeyspaceRoutes } from "../../core/routes/route-map.ts";
import { Contributions } from "./contributions.ts";
import { type Page, PageRound } from "./page-round.ts";
import type { PageParams } from "./scan-merge.ts";

/** The parts that one round counts concurrently. */
const partsAtOnce = 16;
/** The parts travel in a URL, so all but the first may take only this many bytes together. */
const partsBytesMax = 2_048;
const partOverheadBytes = 8;
/** Every scan request has this limit, although a count returns no rows. */
const pageBytesMax = 256 * 1024;

/**
 * Keys that remain to be counted: those between two encoded keys. In a hash keyspace these are slot
 * boundaries. Parts name no shard, so they stay valid over splits, merges and moves.
 */
export interface CountPart extends KeyRange {
  /** In a hash keyspace: the user keys before this one are counted already. */
  readonly from: Uint8Array;
}

export interface CountIntent extends ReadSpec, Patience {
  readonly keyspace: string;
  /** User keys, not encoded. */
  readonly range: KeyRange;
  /** The `rest` of the previous round. It may come from a user's cursor. */
  readonly parts: readonly CountPart[] | undefined;
  /** The most rows to read, over all shards. */
  readonly limit: number;
  readonly shardsAtOnce?: number | undefined;
}

export interface Counted extends Contributors {
  readonly kind: "counted";
  readonly count: number;
  /** In the order of encoded keys. Empty after the last round. */
  readonly rest: readonly CountPart[];
  /** For stale counts: an upper bound across all shards. */
  readonly stalenessMs?: number | undefined;
}

export type CountOutcome = Counted | Failure;

/**
 * One round of a count: each of the first parts gets one slice, which its replica counts like a page of a
 * scan.
 */
export function* countRound(
  context: Context,
  keyspace: KeyspaceRoutes,
  intent: CountIntent,
  permit: ReadPermit,
): Procedure<CountOutcome> {
  const { descriptor } = keyspace;
  const { range, timeoutMs, shardsAtOnce = partsAtOnce } = intent;
  const width = Math.min(partsAtOnce, shardsAtOnce);
  const whole = isEmptyRange(range) ? [] : [{ ...encodedRange(descriptor, range), from: noBytes }];
  const parts = intent.parts ? checked(intent.parts, descriptor, range) : whole;
  divide(parts, width, (key) => context.cache.lookup(keyspace, key)?.shard.end);
  const active = parts.slice(0, width);
  const spec = {
    ...intent,
    reverse: false,
    keysOnly: true,
    countOnly: true,
    hasWaited: permit.hasWaited,
    requester: permit,
  };
  const size = { limit: Math.ceil(intent.limit / active.length), maxBytes: pageBytesMax, strict: false };

  const paramsOf = (part: CountPart): PageParams => {
    const { start, end } = part;
    if (descriptor.partition !== "hash") return { start, end, ...size };
    const keys = { start: laterKey(range.start, part.from), end: range.end, slots: descriptor.slots };
    return { start, end, keys, ...size };
  };
  const pages = new Map<CountPart, Page>();
  const onPage = (part: CountPart, page: Page): void => {
    permit.countPage(page.count ?? 0, 0);
    pages.set(part, page);
  };
  if (active.length > 0) {
    const failure = yield* wait<Failure | undefined>((done) => {
      const options = { spec, timeoutMs, shardsAtOnce: undefined, onPage, done };
      new PageRound(context, keyspace, options).start(new Map(active.map((part) => [part, paramsOf(part)])));
    });
    if (failure !== undefined) return failure;
  }

  const contributions = new Contributions();
  let rest = parts;
  let count = 0;
  let stalenessMs = 0;
  for (const [i, part] of active.entries()) {
    const page = pages.get(part);
    invariant(page !== undefined, "a round without a failure has every page");
    const left = remainderOf(part, page, descriptor, range);
    const next = rest.toSpliced(rest.indexOf(part), 1, ...left);
    // With long keys, only the first part advances. The slices of the others are counted again later.
    if (i > 0 && left.length > 0 && !fits(next)) continue;
    rest = next;
    count += page.count ?? 0;
    stalenessMs = Math.max(stalenessMs, page.stalenessMs ?? 0);
    contributions.add(page);
  }
  const staleness = intent.consistency === "stale" && { stalenessMs };
  return { kind: "counted", count, rest, ...contributions.all, ...staleness };
}

/**
 * A cursor must not lead beyond the range, which the token was checked for.
 * @throws ProcedureFailure
 */
function checked(
  parts: readonly CountPart[],
  { partition, slots }: KeyspaceDescriptor,
  range: KeyRange,
): CountPart[] {
  const isBoundary = (key: Uint8Array): boolean =>
    key.length === 0 || (key.length === slotBytes && slotAt(key) < slots);
  const isInside = ({ start, end, from }: CountPart): boolean =>
    partition === "hash"
      ? isBoundary(start) &&
        isBoundary(end) &&
        !isEmptyRange({ start: laterKey(range.start, from), end: range.end })
      : containsRange(range, { start, end });
  if (parts.every((part) => !isEmptyRange(part) && isInside(part))) return [...parts];
  throw rejection("bad_parameter", 'parameter "cursor": belongs to a count of other keys');
}

/** Cuts the first parts at the ends of their shards, so that these are counted concurrently. */
function divide(
  parts: CountPart[],
  width: number,
  endOfShard: (key: Uint8Array) => Uint8Array | undefined,
): void {
  for (const [i, part] of parts.entries()) {
    if (i + 1 >= width) return;
    const at = endOfShard(part.start) ?? noBytes;
    const beyond = { ...part, start: at };
    if (at.length === 0 || isEmptyRange(beyond)) continue;
    const halves = [{ ...part, end: at }, beyond];
    if (fits(parts.toSpliced(i, 1, ...halves))) parts.splice(i, 1, ...halves);
  }
}

/** What a slice has left of its part. */
function remainderOf(
  part: CountPart,
  { upTo }: Pick<ScanPage, "upTo">,
  { partition, slots }: KeyspaceDescriptor,
  range: KeyRange,
): CountPart[] {
  if (upTo === undefined) return [];
  const left: CountPart[] = [];
  if (partition === "hash" && upTo.length > slotBytes) {
    // A part starts at a slot boundary, so the rest of this slot becomes a part of its own.
    const end = boundaryAfter(slotAt(upTo), slots);
    left.push({ start: upTo.subarray(0, slotBytes), end, from: upTo.subarray(slotBytes) });
    if (end.length > 0) left.push({ ...part, start: end });
  } else left.push({ ...part, start: upTo });
  return left.filter((one) => !isEmptyRange(one) && !isEmptyRange({ ...range, start: one.from }));
}

function fits(parts: readonly CountPart[]): boolean {
  let bytes = 0;
  for (const { start, end, from } of parts.slice(1))
    bytes += partOverheadBytes + start.length + end.length + from.length;
  return bytes <= partsBytesMax;
}
