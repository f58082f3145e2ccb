import { type ApiType, auditTypes, formatTimeToMs } from "#proto";
import { isAuditRowExpired } from "../../state/apply/audit.ts";
import { auditBytes } from "../../state/audit-rows.ts";
import type { AuditRow } from "../../state/records.ts";
import { type AdminContext, list } from "../request/context.ts";
import type { Parameters } from "../request/parameters.ts";

const pageRecords = 1_000;
const pageBytesMax = 2 ** 20;

/** `{since?, until?, by?, type?, limit?, cursor?}`: newest first. The cursor is the id of the last record. */
export function listAudit({ model }: AdminContext, parameters: Parameters): unknown {
  const since = parameters.integer("since", 0) ?? 0;
  const until = parameters.integer("until", 0) ?? Number.POSITIVE_INFINITY;
  const by = parameters.text("by");
  const type = parameters.choice("type", auditTypes);
  const limit = parameters.integer("limit", 1) ?? pageRecords;
  const cursor = parameters.integer("cursor", 1) ?? Number.POSITIVE_INFINITY;
  parameters.end();
  const items: ApiType<"AuditRecord">[] = [];
  let bytes = 0;
  for (const row of [...model.state.audit.rows.values()].reverse()) {
    const { id, entry } = row;
    // An expired row stays stored until the next record is.
    if (isAuditRowExpired(model.state, row, model.wallMicros)) break;
    if (id >= cursor || entry.atMicros < since || entry.atMicros > until) continue;
    if ((by ?? entry.by) !== entry.by || (type ?? entry.type) !== entry.type) continue;
    if (items.length === limit || bytes >= pageBytesMax) return list(items, String(items.at(-1)?.id));
    items.push(recordView(row));
    bytes += auditBytes(entry);
  }
  return list(items);
}

function recordView({ id, entry }: AuditRow): ApiType<"AuditRecord"> {
  const { key: _key, version: _version, atMicros, ...fields } = entry;
  return { id, time: formatTimeToMs(atMicros), ...fields };
}
