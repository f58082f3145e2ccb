import type { AuditEntry, AuditType } from "#proto";
import type { AuditRow } from "./records.ts";

/** The approximate size of a row's numbers and framing. */
const rowOverheadBytes = 64;

/** The rows of one type. */
interface Usage {
  records: number;
  bytes: number;
  /** The ids of each principal's rows, oldest first. No list is empty. */
  readonly ids: Map<string, number[]>;
}

/**
 * The audit log in memory. Every result depends only on the rows, never on the order in which a map was
 * filled, so a replica that has loaded them decides like one that has applied them (R38).
 */
export class AuditRows {
  /** By id, oldest first. */
  readonly rows: Map<number, AuditRow> = new Map();
  readonly #idsByKey = new Map<string, number>();
  readonly #usage = new Map<AuditType, Usage>();
  #lastId = 0;

  /** Retention never removes the newest row, so no id is used twice. */
  get nextId(): number {
    return this.#lastId + 1;
  }

  get oldest(): AuditRow | undefined {
    return this.rows.values().next().value;
  }

  find(key: string): AuditRow | undefined {
    return this.rows.get(this.#idsByKey.get(key) ?? 0);
  }

  usageOf(type: AuditType): Readonly<Pick<Usage, "records" | "bytes">> {
    return this.#usageOf(type);
  }

  /** Adds the newest row, or replaces a row by one of the same key, type and principal. */
  put(row: AuditRow): void {
    const { id, entry } = row;
    const usage = this.#usageOf(entry.type);
    const before = this.rows.get(id);
    this.rows.set(id, row);
    usage.bytes += auditBytes(entry) - (before === undefined ? 0 : auditBytes(before.entry));
    if (before !== undefined) return;
    this.#lastId = id;
    this.#idsByKey.set(entry.key, id);
    usage.records += 1;
    usage.ids.getOrInsert(entry.by, []).push(id);
  }

  /** Removes a row that is the oldest of its type and principal. */
  delete({ id, entry }: AuditRow): void {
    const usage = this.#usageOf(entry.type);
    this.rows.delete(id);
    this.#idsByKey.delete(entry.key);
    usage.records -= 1;
    usage.bytes -= auditBytes(entry);
    const ids = usage.ids.get(entry.by) ?? [];
    ids.shift();
    if (ids.length === 0) usage.ids.delete(entry.by);
  }

  /** The oldest row of the principal with the most rows of this type. A tie goes to the older row. */
  victimOf(type: AuditType): AuditRow | undefined {
    let most = 0;
    let victim = 0;
    for (const ids of this.#usageOf(type).ids.values()) {
      const first = ids[0] ?? 0;
      if (ids.length > most || (ids.length === most && first < victim)) {
        most = ids.length;
        victim = first;
      }
    }
    return this.rows.get(victim);
  }

  #usageOf(type: AuditType): Usage {
    return this.#usage.getOrInsertComputed(type, () => ({ records: 0, bytes: 0, ids: new Map() }));
  }
}

export function auditBytes(entry: AuditEntry): number {
  const { key, by, address, server, protocol, operation, target, code = "", action = "" } = entry;
  const texts = [key, by, address, server, protocol, operation, target, code, action];
  return texts.reduce((sum, text) => sum + Buffer.byteLength(text), rowOverheadBytes);
}
