import { type Consistency, keyBehind, consulKeyspace as keyspace, noBytes, prefixEnd } from "#proto";
import { Problem } from "#router/http";
import type { KeyRange, ScannedItem } from "#router/routing";
import type { FormRequest } from "../service.ts";

/** What a query is about. */
export interface Selection {
  readonly range: KeyRange;
  /** One key, and not all that begin with it. */
  readonly isSingle: boolean;
  readonly keysOnly: boolean;
}

/** What there was of a selection. */
export interface State {
  readonly items: readonly ScannedItem[];
  /** Every change up to this revision is in it. */
  readonly clockMicros: number;
  readonly stalenessMs: number;
}

/** Consul has no pages: an answer that would be larger is refused. */
const answerBytesMax = 16 * 1024 * 1024;
const pageBytesMax = 4 * 1024 * 1024;
const pageItemsMax = 10_000;
/** Of an item in the answer, besides key and value. */
const itemBytes = 128;

export function keySelection(key: Uint8Array): Selection {
  return { range: { start: key, end: keyBehind(key) }, isSingle: true, keysOnly: false };
}

export function prefixSelection(prefix: Uint8Array, keysOnly = false): Selection {
  return { range: { start: prefix, end: prefixEnd(prefix) ?? noBytes }, isSingle: false, keysOnly };
}

/** @throws Problem */
export async function stateOf(
  request: FormRequest,
  { range, keysOnly }: Selection,
  consistency: Consistency = "linearizable",
): Promise<State> {
  const items: ScannedItem[] = [];
  let [bytes, clockMicros, stalenessMs] = [0, Number.MAX_SAFE_INTEGER, 0];
  const wish = {
    keyspace,
    consistency,
    keysOnly,
    reverse: false,
    limit: pageItemsMax,
    maxBytes: pageBytesMax,
  };
  for (let rest: KeyRange | undefined = range; rest !== undefined; ) {
    const page = await request.calls.scan({ ...wish, range: rest });
    const more = page.items.reduce((sum, item) => sum + sizeOf(item), 0);
    bytes += more;
    if (bytes > answerBytesMax)
      throw new Problem("request_too_large", `the response would exceed ${answerBytesMax} bytes`);
    reserve(request, more);
    items.push(...page.items);
    // What changed between two pages may be missing: only what is older than the first is surely there.
    clockMicros = Math.min(clockMicros, page.clockMicros);
    stalenessMs = Math.max(stalenessMs, page.stalenessMs ?? 0);
    rest = page.rest === undefined ? undefined : { start: page.rest, end: range.end };
  }
  return { items, clockMicros, stalenessMs };
}

/** Takes room for a part of the response (R41). @throws Problem too_busy */
export function reserve({ exchange, behind }: FormRequest, bytes: number): void {
  if (!exchange.reserve(bytes, behind.limits().maxInflightBytes))
    throw new Problem("too_busy", "too many bytes are in flight on this node", { retryAfterMs: 200 });
}

/** The item's size in a response: in base64 a value is longer by a third. */
export function sizeOf({ key, stored }: ScannedItem): number {
  return itemBytes + key.length + Math.ceil(stored.value.length * 1.34);
}
