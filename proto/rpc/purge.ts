import { encode, FieldReader } from "../codec/msgpack.ts";
import { codecOf, type TypeOf } from "../codec/schema.ts";
import { readTimeMicros } from "../log/provenance.ts";
import { type PurgeSlice, purgeFields, readPurge } from "../log/purge.ts";
import type { ReadRequest } from "./kv.ts";
import { type ServedCodec, servedCodecOf } from "./served.ts";

/**
 * The RPC with which a router has a shard's leader apply one slice of a purge. A rejection has the same
 * format as for a read.
 */
export const purgeMethod = 41;

export type PurgeRequest = Pick<ReadRequest, "shard" | "version" | "keyspace"> & PurgeSlice;

/** The slice has the layout of a purge in the log, whose length varies, so no schema describes it. */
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

const schema = {
  PurgeResponse: {
    clockMicros: "uint",
    /** The encoded key at which the span continues, in this shard or the next; absent at its end. */
    rest: "bytes | undefined",
  },
} as const;

export type PurgeResponse = TypeOf<typeof schema, "PurgeResponse">;

const response = servedCodecOf(codecOf(schema, "PurgeResponse"));
export const appendPurgeResponse: ServedCodec<PurgeResponse>["append"] = response.append;
export const readPurgeResponse: ServedCodec<PurgeResponse>["read"] = response.read;
