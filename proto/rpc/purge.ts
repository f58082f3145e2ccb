import type { ByteWriter } from "../codec/byte-writer.ts";
import { encode, FieldReader } from "../codec/msgpack.ts";
import { readTimeMicros } from "../log/provenance.ts";
import { type PurgeSlice, purgeFields, readPurge } from "../log/purge.ts";
import { type ReadRequest, type RejectedRead, readReadRejection } from "./kv.ts";

/**
 * The RPC with which a router has a shard's leader apply one slice of a purge. It needs `gates.commitTimes`.
 * A rejection has the same format as for a read.
 */
export const purgeMethod = 41;

export type PurgeRequest = Pick<ReadRequest, "shard" | "version" | "keyspace"> & PurgeSlice;

export interface PurgeResponse {
  readonly clockMicros: number;
  /** The encoded key at which the span continues, in this shard or the next; undefined at its end. */
  readonly rest: Uint8Array | undefined;
}

export function encodePurgeRequest(request: PurgeRequest): Uint8Array {
  const { shard, version, keyspace, inSlots, untilMicros } = request;
  const absentSlots = inSlots === undefined ? [null] : [];
  const until = untilMicros === undefined ? [] : [...absentSlots, untilMicros];
  return encode([shard, version, keyspace, ...purgeFields(request), ...until]);
}

/** @throws ProtocolError; the keys are views */
export function decodePurgeRequest(bytes: Uint8Array): PurgeRequest {
  const f = FieldReader.of(bytes, "purge request");
  const target = { shard: f.integer(1), version: f.integer(), keyspace: f.integer(1) };
  return { ...target, ...readPurge(f), untilMicros: f.optional(readTimeMicros) };
}

const served = 1;

export function appendPurgeResponse(to: ByteWriter, { clockMicros, rest }: PurgeResponse): void {
  to.u8(served);
  to.bytes(encode([clockMicros, rest ?? null]));
}

/** @throws ProtocolError */
export function readPurgeResponse(
  message: Uint8Array,
  start: number,
  end: number,
): PurgeResponse | RejectedRead {
  const rejected = readReadRejection(message, start, end);
  if (rejected !== undefined) return rejected;
  const f = FieldReader.of(message.subarray(start + 1, end), "purge response");
  return { clockMicros: f.integer(), rest: f.optional((r) => Uint8Array.from(r.bytes())) };
}
