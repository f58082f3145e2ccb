import { type Consistency, keyAfter, consulKeyspace as keyspace, noBytes, prefixEnd } from "#proto";
import { Problem } from "#router/http";
import type { KeyRange, ScannedItem } from "#router/routing";
import type { CompatRequest } from "../service.ts";

/** The keys that a query selects. */
export interface Selection {
  readonly range: KeyRange;
  /** True for a single key, false for a prefix. */
  readonly isSingle: boolean;
  readonly keysOnly: boolean;
}

/** The result of reading a selection. */
export interface State {
  readonly items: readonly ScannedItem[];
  /** The result includes every change up to this revision. */
  readonly clockMicros: number;
  readonly stalenessMs: number;
}

/** Consul's API has no pagination, so a larger response is rejected. */
const responseBytesMax = 16 * 1024 * 1024;
const pageBytesMax = 4 * 1024 * 1024;
const pageItemsMax = 10_000;
/** Overhead of an item in the response, besides its key and value. */
const itemBytes = 128;

export function keySelection(key: Uint8Array): Selection {
  return { range: { start: key, end: keyAfter(key) }, isSingle: true, keysOnly: false };
}

export function prefixSelection(prefix: Uint8Array, keysOnly = false): Selection {
  return { range: { start: prefix, end: prefixEnd(prefix) ?? noBytes }, isSingle: false, keysOnly };
}

/** @throws Problem */
export async function stateOf(
  request: CompatRequest,
  { range, keysOnly }: Selection,
  consistency: Consistency = "linearizable",
): Promise<State> {
  const items: ScannedItem[] = [];
  let [bytes, clockMicros, stalenessMs] = [0, Number.MAX_SAFE_INTEGER, 0];
  const intent = {
    keyspace,
    consistency,
    keysOnly,
    reverse: false,
    limit: pageItemsMax,
    maxBytes: pageBytesMax,
  };
  for (let rest: KeyRange | undefined = range; rest !== undefined; ) {
    const page = await request.calls.scan({ ...intent, range: rest });
    const more = page.items.reduce((sum, item) => sum + sizeOf(item), 0);
    bytes += more;
    if (bytes > responseBytesMax)
      throw new Problem("request_too_large", `the response would exceed ${responseBytesMax} bytes`);
    reserve(request, more);
    items.push(...page.items);
    // A change between two pages may be missed, so only the earliest clock of all pages is guaranteed.
    clockMicros = Math.min(clockMicros, page.clockMicros);
    stalenessMs = Math.max(stalenessMs, page.stalenessMs ?? 0);
    rest = page.rest === undefined ? undefined : { start: page.rest, end: range.end };
  }
  return { items, clockMicros, stalenessMs };
}

/** Reserves memory for a part of the response (R41). @throws Problem too_busy */
export function reserve({ exchange, backend }: CompatRequest, bytes: number): void {
  if (!exchange.reserve(bytes, backend.limits().maxInflightBytes))
    throw new Problem("too_busy", "too many bytes are in flight on this node", { retryAfterMs: 200 });
}

/** Estimates the item's size in a response. Base64 makes a value a third longer. */
export function sizeOf({ key, stored }: ScannedItem): number {
  return itemBytes + key.length + Math.ceil(stored.value.length * 1.34);
}
