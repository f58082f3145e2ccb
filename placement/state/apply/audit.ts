import { type AuditEntry, auditTypes } from "#proto";
import type { AuditRow } from "../records.ts";
import type { PlacementState } from "../state.ts";
import type { Tables } from "../tables.ts";

/** Bounds the work of one command after a limit was lowered (R13). Later commands remove the rest. */
const removalsMax = 5_000;

/** Stores entries, each in place of an earlier version of itself, and enforces the retention (R84). */
export function recordAudit(tables: Tables, entries: readonly AuditEntry[], stampMicros: number): void {
  const { audit } = tables.state;
  for (const entry of entries) {
    const row = audit.find(entry.key);
    if (row === undefined) tables.putAuditRow({ id: audit.nextId, storedMicros: stampMicros, entry });
    else if (entry.version > row.entry.version)
      tables.putAuditRow({ ...row, entry: { ...entry, type: row.entry.type, by: row.entry.by } });
  }
  for (let removals = 0; removals < removalsMax; removals++) {
    const row = excessRow(tables.state, tables.steadyMicros ?? stampMicros);
    if (row === undefined || row.id === audit.nextId - 1) return;
    tables.deleteAuditRow(row);
  }
}

export function isAuditRowExpired({ settings }: PlacementState, row: AuditRow, nowMicros: number): boolean {
  return row.storedMicros + settings.audit_keep_ms * 1_000 <= nowMicros;
}

function excessRow(state: PlacementState, nowMicros: number): AuditRow | undefined {
  const { audit, settings } = state;
  const full = auditTypes.find((type) => {
    const { records, bytes } = audit.usageOf(type);
    return records > settings.audit_keep_records || bytes > settings.audit_keep_bytes;
  });
  const { oldest } = audit;
  if (oldest !== undefined && isAuditRowExpired(state, oldest, nowMicros)) return oldest;
  return full === undefined ? undefined : audit.victimOf(full);
}
