import {
  compareBytes,
  encode,
  FieldReader,
  type GroupId,
  type Purge,
  purgeFields,
  purgeSelects,
  readPurge,
} from "#proto";
import type { Engine } from "#storage";
import {
  loadPart,
  type RowsCopy,
  type RowWriter,
  stateFormat,
  stateParts,
  stateRow,
} from "../../store/state-rows.ts";

/** Limits the encoded purges of a shard. It decides what replicas store, so a change needs a gate (R38). */
const bytesMax = 32 * 1_024;
/** Client sessions retain results too, even if `idempotency_keep_ms` is short. */
const keepMsMin = 86_400_000;

interface PastPurge {
  /** The shard's clock at the purge. */
  readonly micros: number;
  /** The encoded `Purge`. */
  readonly keys: Uint8Array;
}

/**
 * The latest purges of a shard's keys, by which a router tells whether a replayed result holds a purged value
 * (R120). The result itself cannot be erased: it is stored under its transaction's first key, which after a
 * split may be in any shard.
 */
export class PurgedKeys {
  readonly #group: GroupId;
  /** Oldest first. */
  #purges: readonly PastPurge[] = [];
  /** The time of the latest purge that the limit has dropped. It counts as a purge of all keys. */
  #droppedMicros = 0;
  #isDirty = false;

  constructor(group: GroupId) {
    this.#group = group;
  }

  /** Whether a purge may have erased the value that an encoded key had at a revision. */
  mayInclude(key: Uint8Array, revision: number, clockMicros: number, keepMs: number): boolean {
    // No result from before a dropped purge outlasts the retention.
    const isDroppedRecent = this.#droppedMicros > clockMicros - Math.max(keepMs, keepMsMin) * 1_000;
    if (isDroppedRecent && revision <= this.#droppedMicros) return true;
    return this.#purges.some(({ micros, keys }) => revision <= micros && purgeSelects(decodeKeys(keys), key));
  }

  /** A later slice of the latest purge only advances that purge's time. */
  add(purge: Purge, micros: number): void {
    const last = this.#purges.at(-1);
    if (last !== undefined && isRestOf(decodeKeys(last.keys), purge))
      this.#store([...this.#purges.slice(0, -1), { micros, keys: last.keys }]);
    else this.#store([...this.#purges, { micros, keys: encodeKeys(purge) }]);
  }

  /** Both sides of a split inherit a purge, so a merge keeps only the later of two equal ones. */
  absorb(other: PurgedKeys): void {
    if (other.#isEmpty) return;
    this.#droppedMicros = Math.max(this.#droppedMicros, other.#droppedMicros);
    const byTime = (a: PastPurge, b: PastPurge): number => a.micros - b.micros;
    const all = [...this.#purges, ...other.#purges].sort(byTime);
    const latest = new Map(all.map((purge) => [Buffer.from(purge.keys).toString("latin1"), purge]));
    this.#store([...latest.values()].sort(byTime));
  }

  /** Writes the state if it has changed. */
  checkpoint(tx: RowWriter): void {
    if (this.#isDirty) tx.put("meta", stateRow(this.#group, stateParts.purgedKeys), this.#encode());
    this.#isDirty = false;
  }

  /** Copies the state for the children of a split. */
  copy(): RowsCopy {
    if (this.#isEmpty) return () => {};
    const value = this.#encode();
    return (group, tx) => tx.put("meta", stateRow(group, stateParts.purgedKeys), value);
  }

  /** @throws ProtocolError */
  load(engine: Pick<Engine, "get">): void {
    const f = loadPart(engine, this.#group, stateParts.purgedKeys);
    this.#droppedMicros = f?.integer() ?? 0;
    this.#purges = f?.list(readPastPurge) ?? [];
    this.#isDirty = false;
  }

  get #isEmpty(): boolean {
    return this.#purges.length === 0 && this.#droppedMicros === 0;
  }

  #store(purges: readonly PastPurge[]): void {
    let bytes = purges.reduce((sum, { keys }) => sum + keys.length, 0);
    this.#purges = purges.filter(({ micros, keys }) => {
      if (bytes <= bytesMax) return true;
      bytes -= keys.length;
      this.#droppedMicros = Math.max(this.#droppedMicros, micros);
      return false;
    });
    this.#isDirty = true;
  }

  #encode(): Uint8Array {
    return encode([stateFormat, this.#droppedMicros, this.#purges.map(({ micros, keys }) => [micros, keys])]);
  }
}

function readPastPurge(fields: unknown): PastPurge {
  const f = new FieldReader(fields, "past purge");
  return { micros: f.integer(), keys: f.bytes() };
}

function encodeKeys(purge: Purge): Uint8Array {
  return encode(purgeFields(purge));
}

function decodeKeys(keys: Uint8Array): Purge {
  return readPurge(FieldReader.of(keys, "purged keys"));
}

/** Whether `slice` differs from `whole` at most by a later start. */
function isRestOf(whole: Purge, slice: Purge): boolean {
  const fromStart = { span: { start: whole.span.start, end: slice.span.end }, inSlots: slice.inSlots };
  const isLater = compareBytes(whole.span.start, slice.span.start) <= 0;
  return isLater && compareBytes(encodeKeys(fromStart), encodeKeys(whole)) === 0;
}
