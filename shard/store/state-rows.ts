import {
  descriptorFields,
  encode,
  FieldReader,
  type Frozen,
  frozenFields,
  type GroupId,
  groupRow,
  metaTags,
  ProtocolError,
  readDescriptor,
  readFrozen,
  type ShardDescriptor,
} from "#proto";
import type { Batch, Engine, Range } from "#storage";

/**
 * The parts of a shard's own state. Each is stored in `meta` under `shardState | group | part`, and deleted
 * with the shard.
 */
export const stateParts = {
  descriptor: 0,
  clock: 1,
  frozen: 2,
  takenOver: 3,
  routerSessions: 4,
  idempotency: 5,
  changeLog: 6,
  watermark: 7,
  abortedThrough: 8,
  parts: 9,
  commits: 10,
  clients: 13,
  cuts: 15,
  versions: 16,
  openVersionBucket: 17,
  purgedKeys: 18,
} as const;

export const stateFormat = 1;

export type RowWriter = Pick<Batch, "put" | "delete">;

/** Writes state that a split's child inherits. */
export type RowsCopy = (group: GroupId, tx: RowWriter) => void;

export function stateRow(group: GroupId, part: number): Uint8Array {
  return Buffer.concat([groupRow(metaTags.shardState, group), Buffer.of(part)]);
}

export function stateRange(group: GroupId): Range {
  return {
    family: "meta",
    start: groupRow(metaTags.shardState, group),
    end: groupRow(metaTags.shardState, group + 1),
  };
}

/** The pages of router sessions; see `dedup/sessions/page.ts`. */
export function routerSessionsRange(group: GroupId): Range {
  const part = stateParts.routerSessions;
  return { family: "meta", start: stateRow(group, part), end: stateRow(group, part + 1) };
}

export function putDescriptor(tx: RowWriter, descriptor: ShardDescriptor): void {
  const row = stateRow(descriptor.id, stateParts.descriptor);
  tx.put("meta", row, encode([stateFormat, descriptorFields(descriptor)]));
}

/**
 * Returns undefined if the replica is not initialised.
 * @throws ProtocolError
 */
export function loadDescriptor(engine: Engine, group: GroupId): ShardDescriptor | undefined {
  const fields = loadPart(engine, group, stateParts.descriptor);
  return fields && readDescriptor(fields.any());
}

/** @param row - the clock's row key, which the caller caches because it is written often */
export function putClock(tx: RowWriter, row: Uint8Array, micros: number): void {
  const bytes = Buffer.allocUnsafe(8);
  bytes.writeDoubleBE(micros, 0);
  tx.put("meta", row, bytes);
}

/**
 * Returns the clock in µs, or 0 if the replica is not initialised.
 * @throws ProtocolError
 */
export function loadClock(engine: Engine, group: GroupId): number {
  const bytes = engine.get("meta", stateRow(group, stateParts.clock));
  if (bytes === undefined) return 0;
  if (bytes.length !== 8) throw new ProtocolError("shard clock: not 8 bytes");
  return Buffer.from(bytes.buffer, bytes.byteOffset, 8).readDoubleBE(0);
}

/** Deletes the row if `frozen` is undefined. */
export function putFrozen(tx: RowWriter, group: GroupId, frozen: Frozen | undefined): void {
  const row = stateRow(group, stateParts.frozen);
  if (frozen === undefined) tx.delete("meta", row);
  else tx.put("meta", row, encode([stateFormat, frozenFields(frozen)]));
}

/** @throws ProtocolError */
export function loadFrozen(engine: Engine, group: GroupId): Frozen | undefined {
  const fields = loadPart(engine, group, stateParts.frozen);
  return fields && readFrozen(fields.any());
}

/** Stores the ids of the shards merged into this one, newest last. */
export function putTakenOver(tx: RowWriter, group: GroupId, takenOver: readonly GroupId[]): void {
  tx.put("meta", stateRow(group, stateParts.takenOver), encode([stateFormat, takenOver]));
}

/** @throws ProtocolError */
export function loadTakenOver(engine: Engine, group: GroupId): readonly GroupId[] {
  const fields = loadPart(engine, group, stateParts.takenOver);
  return fields?.list((id) => new FieldReader([id], "shard id").integer(1)) ?? [];
}

/** @param ms - the expiry watermark; 0 for none, which leaves no row */
export function putWatermark(tx: RowWriter, group: GroupId, ms: number): void {
  const row = stateRow(group, stateParts.watermark);
  if (ms === 0) tx.delete("meta", row);
  else tx.put("meta", row, encode([stateFormat, ms]));
}

/** @throws ProtocolError */
export function loadWatermark(engine: Engine, group: GroupId): number {
  return loadPart(engine, group, stateParts.watermark)?.integer() ?? 0;
}

/**
 * Returns a reader after the format field, or undefined if the part is absent.
 * @throws ProtocolError
 */
export function loadPart(engine: Pick<Engine, "get">, group: GroupId, part: number): FieldReader | undefined {
  const bytes = engine.get("meta", stateRow(group, part));
  if (bytes === undefined) return undefined;
  const fields = FieldReader.of(bytes, `shard state, part ${part}`);
  fields.choice([stateFormat]);
  return fields;
}

/** The initial rows of a new shard, for `ReplicaInit.rows` (R5). */
export function initialRows(descriptor: ShardDescriptor, clockMicros = 0): (tx: RowWriter) => void {
  return (tx) => {
    putDescriptor(tx, descriptor);
    putClock(tx, stateRow(descriptor.id, stateParts.clock), clockMicros);
  };
}
