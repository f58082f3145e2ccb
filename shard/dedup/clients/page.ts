import { ByteReader, ByteWriter, type GroupId, ProtocolError } from "#proto";
import { stateParts } from "../../store/state-rows.ts";
import { appendRecorded, type RecordedWrite, readRecorded } from "../sessions/effect.ts";
import { pageRow, readPageRow } from "../sessions/page.ts";

export interface ClientRecord extends RecordedWrite {
  readonly sequence: number;
}

/** A client session's state apart from its records. Each number only increases. */
export interface Progress {
  /** The client never sends a lower sequence number again. */
  lowWatermark: number;
  /** The latest start of an evaluated write, in ms since 1970. */
  latestMs: number;
  /** Writes with a lower sequence number may have their record in an idempotency row. */
  rowsBelow: number;
}

/**
 * Some records of a client session, in the order of their evaluation, stored in one row. A shard receives
 * only a part of a client's sequence numbers, so pages of consecutive numbers would be nearly empty. The page
 * holds the session's progress as of its last change, so rows depend only on the applied entries (R38).
 */
export interface ClientPage extends Progress {
  readonly row: Uint8Array;
  readonly number: number;
  readonly records: ClientRecord[];
  isDeleted: boolean;
}

/** The row key of a page: shard, session, page number. */
export function clientPageRow(group: GroupId, session: string, number: number): Uint8Array {
  return pageRow(group, session, number, stateParts.clients);
}

export function emptyPage(row: Uint8Array, number: number): ClientPage {
  return { row, number, lowWatermark: 0, latestMs: 0, rowsBelow: 0, records: [], isDeleted: false };
}

const format = 1;
const writer = new ByteWriter();

/**
 * `u8 format | u64 low watermark | u64 latest start | u64 rows below`, then for each record `u64 sequence`
 * and the fields of `appendRecorded`.
 */
export function encodeClientPage({ lowWatermark, latestMs, rowsBelow, records }: ClientPage): Uint8Array {
  writer.u8(format);
  writer.u64(lowWatermark);
  writer.u64(latestMs);
  writer.u64(rowsBelow);
  for (const record of records) {
    writer.u64(record.sequence);
    appendRecorded(writer, record);
  }
  return writer.take();
}

/** @throws ProtocolError */
export function decodeClientPage(
  row: Uint8Array,
  value: Uint8Array,
): { readonly session: string; readonly page: ClientPage } {
  const { session, number } = readPageRow(row);
  const page = emptyPage(row, number);
  const r = new ByteReader(value, "client session page");
  if (r.u8() !== format) throw new ProtocolError("client session page: unknown format");
  page.lowWatermark = r.u64();
  page.latestMs = r.u64();
  page.rowsBelow = r.u64();
  while (r.remaining > 0) page.records.push({ sequence: r.u64(), ...readRecorded(r) });
  return { session, page };
}
