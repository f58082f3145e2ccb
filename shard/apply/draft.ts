import { dataKey, decodeValueRow, encodeValueRow, latin1Of, type StoredValue } from "#proto";
import type { OverlayBatch } from "#storage";
import { expiryRow, expiryValue } from "../store/ttl-index.ts";
import { clearMark, markOf, setMark } from "./marks.ts";
import type { ShardState } from "./shard-state.ts";

interface Change {
  readonly key: Uint8Array;
  /** Undefined: removed. */
  readonly stored: StoredValue | undefined;
  /** Where it is older than the program, only the TTL is another. */
  readonly revision: number;
}

/**
 * What a program has done so far to its shard's keys: its steps see it, and nobody else does until `commit`. So a
 * program that fails on its way has done nothing.
 */
export class Draft {
  readonly #shard: ShardState;
  readonly #keyspace: number;
  readonly #tx: OverlayBatch;
  readonly #changes: Map<string, Change> = new Map();
  #firstRevision: number;
  #isFirst = true;

  constructor(shard: ShardState, keyspace: number, tx: OverlayBatch) {
    this.#firstRevision = shard.clockMicros;
    this.#shard = shard;
    this.#keyspace = keyspace;
    this.#tx = tx;
  }

  get(key: Uint8Array): StoredValue | undefined {
    const change = this.#changes.get(latin1Of(key));
    if (change !== undefined) return change.stored;
    const row = this.#tx.get("data", dataKey(this.#keyspace, key));
    return row === undefined ? undefined : decodeValueRow(row);
  }

  /** The command's own stamp, then one more for each change: a shard gives no revision twice. */
  nextRevision(): number {
    if (!this.#isFirst) this.#shard.drawStamp(0);
    this.#isFirst = false;
    return this.#shard.clockMicros;
  }

  /** @param stored - undefined removes it, at the revision drawn last */
  set(key: Uint8Array, stored: StoredValue | undefined): void {
    const revision = stored?.revision ?? this.#shard.clockMicros;
    this.#changes.set(latin1Of(key), { key, stored, revision });
  }

  /** Takes effect at once, since a mark is invisible. @returns the revision for an `unmodified` guard */
  mark(key: Uint8Array, nowMs: number): number {
    const revision = this.nextRevision();
    setMark(this.#shard, key, nowMs, this.#tx);
    return revision;
  }

  /** Whether the key is unmodified since it was marked at `revision`. A TTL that has ended counts as a modification. */
  isUnmodified(key: Uint8Array, revision: number, nowMs: number): boolean {
    const mark = markOf(this.#keyspace, key, this.#tx);
    if (mark === undefined || mark > revision) return false;
    const present = this.get(key);
    if (present === undefined) return true;
    return present.revision <= revision && (present.expiresMs ?? Number.POSITIVE_INFINITY) > nowMs;
  }

  /** What comes after it is a change of its own. */
  commit(): void {
    const { history } = this.#shard;
    const changes = [...this.#changes.values()].sort((a, b) => a.revision - b.revision);
    for (const { key, stored, revision } of changes) {
      const row = dataKey(this.#keyspace, key);
      if (stored === undefined) {
        clearMark(this.#keyspace, key, this.#tx);
        // Else it has come and gone unseen.
        if (this.#tx.get("data", row) === undefined) continue;
        this.#tx.delete("data", row);
        history.gone("delete", row, revision);
        continue;
      }
      const value = encodeValueRow(stored);
      this.#tx.put("data", row, value);
      if (revision >= this.#firstRevision) history.put(row, value);
      else if (stored.expiresMs === undefined) clearMark(this.#keyspace, key, this.#tx);
      if (stored.expiresMs === undefined) continue;
      this.#tx.put("meta", expiryRow(this.#keyspace, key), expiryValue(stored.expiresMs));
      this.#shard.ttls?.ttlSet(this.#shard.group, key, stored.expiresMs);
    }
    this.#changes.clear();
    // While no step has drawn a revision, the command's own is still to be given.
    this.#firstRevision = this.#shard.clockMicros + (this.#isFirst ? 0 : 1);
  }
}
