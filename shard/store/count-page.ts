import type { RawPage, ScanRequest, ShardDescriptor } from "#proto";
import { Budget } from "./budget.ts";
import type { KeyOrder } from "./key-order.ts";
import type { RowSource } from "./ranges.ts";
import { noteCounted, readKnownCount } from "./scan.ts";
import { walkLiveRows } from "./slice-keys.ts";
import { nextSlotStart } from "./slot-spans.ts";

/** The limits keep a page to a few milliseconds (R13). Values count too, because they are read. */
const rowsMax = 2_000;
const bytesMax = 2 * 1024 * 1024;

/**
 * Reads the rows of a page that is only counted. They need no order, so it reads slot after slot, and `upTo`
 * may lie inside one.
 * @param watermarkMs - rows whose TTL ends at or before it are left out (R26)
 * @param order - a cache that mirrors `source`
 */
export function readCountPage(
  source: RowSource,
  request: ScanRequest,
  shard: ShardDescriptor,
  watermarkMs: number,
  order?: KeyOrder,
): Pick<RawPage, "rows" | "rest" | "upTo"> {
  const known = order && readKnownCount(source, request, shard, watermarkMs, order);
  if (known !== undefined) return known;
  const { keyspace, start, end, keys, limit } = request;
  const budget = new Budget(Math.min(limit, rowsMax), bytesMax, { endsWithPage: true });
  const rows: Uint8Array[] = [];
  // A walk that visits every slot would pass the last one, and a count cannot continue from there.
  const afterSlots = end.length === 0 && keys !== undefined ? nextSlotStart(keys.slots - 1) : undefined;
  const selection = { span: { start, end: afterSlots ?? end }, inSlots: keys };
  const owned = { keyspace, start: shard.start, end: shard.end };
  const upTo = walkLiveRows(source, owned, selection, budget, watermarkMs, (key, row) => rows.push(key, row));
  const page = { rows, rest: undefined, upTo };
  if (order !== undefined) noteCounted(request, shard, page, order);
  return page;
}
