import type { ByteWriter } from "../codec/byte-writer.ts";
import { encode, FieldReader } from "../codec/msgpack.ts";
import {
  type CutOwnership,
  type CutTtl,
  cutOwnershipFields,
  cutTtlFields,
  readCutName,
  readCutOwnership,
  readCutTtl,
} from "../log/cut.ts";
import { type ReadRequest, type RejectedRead, readReadRejection } from "./kv.ts";

/**
 * The RPC with which a router opens, renews and closes a snapshot at the leader of each shard. Every step is
 * idempotent. A rejection has the same format as for a read.
 */
export const cutMethod = 40;

/**
 * A *barrier* is one try to open snapshots. It takes the first four steps in order, or ends with `cancel`.
 */
export type CutStep =
  /** Changes nothing. `shards` is the number of shards in the barrier. The ownership is that of its cuts. */
  | ({ readonly kind: "probe"; readonly shards: number } & CutOwnership)
  /** Stops new transactions from locking keys, and waits until the present ones have finished. */
  | { readonly kind: "drain"; readonly barrier: string; readonly shards: number }
  /** Pauses writes. */
  | ({ readonly kind: "hold"; readonly barrier: string } & CutOwnership)
  /** Opens the cuts and resumes writes. */
  | {
      readonly kind: "release";
      readonly barrier: string;
      readonly heldMicros: number;
      readonly cuts: readonly CutTtl[];
    }
  | { readonly kind: "cancel"; readonly barrier: string }
  | ({ readonly kind: "renew" } & CutTtl)
  | { readonly kind: "close"; readonly names: readonly string[] }
  /** Changes nothing. From `gates.cutLabels` on. */
  | { readonly kind: "list" };

/** `key` is an encoded key or boundary that the shard must hold. */
export interface CutRequest extends Pick<ReadRequest, "shard" | "version" | "keyspace" | "key"> {
  readonly step: CutStep;
}

/** How many cuts a shard has open, and how many it may have. */
export interface CutCount {
  readonly open: number;
  readonly openMax: number;
}

/** An open cut. */
export interface ListedCut {
  readonly name: string;
  /** The snapshot's id; empty if the shard does not store it. */
  readonly id: string;
  /** The shard's clock at the cut. */
  readonly micros: number;
  readonly expiresMs: number;
  readonly savedBytes: number;
}

export type CutResult =
  /** The leader accepts a barrier after `waitMs`, and gives each of its steps `stepMs`. */
  | ({ readonly kind: "probed"; readonly waitMs: number; readonly stepMs: number } & CutCount)
  | ({ readonly kind: "held"; readonly heldMicros: number } & CutCount)
  | { readonly kind: "listed"; readonly cuts: readonly ListedCut[] }
  | { readonly kind: "done" }
  /** The barrier has failed at this shard, or the named cuts are not open. */
  | { readonly kind: "void"; readonly reason: string };

export interface CutResponse {
  readonly clockMicros: number;
  /**
   * The step covered the keys from the request's key to this encoded boundary; empty for the end of the
   * keyspace.
   */
  readonly end: Uint8Array;
  readonly result: CutResult;
}

export function encodeCutRequest({ shard, version, keyspace, key, step }: CutRequest): Uint8Array {
  return encode([shard, version, keyspace, key, step.kind, ...stepFields(step)]);
}

function stepFields(step: CutStep): readonly unknown[] {
  switch (step.kind) {
    case "probe":
      return [step.shards, ...cutOwnershipFields(step)];
    case "hold":
      return [step.barrier, ...cutOwnershipFields(step)];
    case "list":
      return [];
    case "drain":
      return [step.barrier, step.shards];
    case "release":
      return [step.barrier, step.heldMicros, step.cuts.map(cutTtlFields)];
    case "renew":
      return [cutTtlFields(step)];
    case "close":
      return [step.names];
    default:
      return [step.barrier];
  }
}

/** @throws ProtocolError; the key is a view */
export function decodeCutRequest(bytes: Uint8Array): CutRequest {
  const f = FieldReader.of(bytes, "cut request");
  const shard = f.integer(1);
  const version = f.integer();
  const keyspace = f.integer(1);
  const key = f.bytes();
  return { shard, version, keyspace, key, step: readStep(f) };
}

function readStep(f: FieldReader): CutStep {
  const kind = f.choice(["probe", "drain", "hold", "release", "cancel", "renew", "close", "list"] as const);
  switch (kind) {
    case "probe":
      return { kind, shards: f.integer(1), ...readCutOwnership(f) };
    case "hold":
      return { kind, barrier: f.text(), ...readCutOwnership(f) };
    case "list":
      return { kind };
    case "drain":
      return { kind, barrier: f.text(), shards: f.integer(1) };
    case "release":
      return { kind, barrier: f.text(), heldMicros: f.integer(), cuts: f.list(readCutTtl) };
    case "renew":
      return { kind, ...readCutTtl(f.any()) };
    case "close":
      return { kind, names: f.list(readCutName) };
    default:
      return { kind, barrier: f.text() };
  }
}

const served = 1;

export function appendCutResponse(to: ByteWriter, { clockMicros, end, result }: CutResponse): void {
  to.u8(served);
  to.bytes(encode([clockMicros, end, result.kind, ...resultFields(result)]));
}

function resultFields(result: CutResult): readonly unknown[] {
  switch (result.kind) {
    case "probed":
      return [result.waitMs, result.stepMs, result.open, result.openMax];
    case "held":
      return [result.heldMicros, result.open, result.openMax];
    case "listed":
      return [result.cuts.map((cut) => [cut.name, cut.id, cut.micros, cut.expiresMs, cut.savedBytes])];
    case "void":
      return [result.reason];
    default:
      return [];
  }
}

/** @throws ProtocolError */
export function readCutResponse(message: Uint8Array, start: number, end: number): CutResponse | RejectedRead {
  const rejected = readReadRejection(message, start, end);
  if (rejected !== undefined) return rejected;
  const f = FieldReader.of(message.subarray(start + 1, end), "cut response");
  return { clockMicros: f.integer(), end: f.bytes().slice(), result: readResult(f) };
}

function readResult(f: FieldReader): CutResult {
  const kind = f.choice(["probed", "held", "listed", "done", "void"] as const);
  switch (kind) {
    case "probed":
      return { kind, waitMs: f.integer(), stepMs: f.integer(1), open: f.integer(), openMax: f.integer(1) };
    case "held":
      return { kind, heldMicros: f.integer(), open: f.integer(), openMax: f.integer(1) };
    case "listed":
      return { kind, cuts: f.list(readListedCut) };
    case "void":
      return { kind, reason: f.text() };
    default:
      return { kind };
  }
}

function readListedCut(value: unknown): ListedCut {
  const f = new FieldReader(value, "listed cut");
  return {
    name: f.text(),
    id: f.text(),
    micros: f.integer(),
    expiresMs: f.integer(),
    savedBytes: f.integer(),
  };
}
