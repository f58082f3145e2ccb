import { type Codec, codecOf, type Field, scalar, type TypeOf } from "../codec/schema.ts";
import { type CutTtl, cutTtlFields, readCutName, readCutTtl } from "../log/cut.ts";
import { type ServedCodec, servedCodecOf } from "./served.ts";

/**
 * The RPC with which a router opens, renews and closes a snapshot at the leader of each shard. Every step is
 * idempotent. A rejection has the same format as for a read.
 */
export const cutMethod = 40;
/** The longest time that a leader gives a step of a barrier, and so the longest pause of its writes. */
export const barrierStepMsMax = 10_000;

const records = {
  CutRequest: {
    shard: "positive",
    version: "uint",
    keyspace: "positive",
    /** An encoded key or boundary that the shard must hold. */
    key: "bytes",
    step: "...CutStep",
  },
  /**
   * A *barrier* is one try to open snapshots. It takes the first four steps in order, or ends with `cancel`.
   * `backupOf` and `owner` are the `CutOwnership` of its cuts.
   */
  CutStep: {
    tag: "kind",
    variants: {
      /** Changes nothing. `shards` is the number of shards in the barrier. */
      probe: {
        shards: "positive",
        backupOf: "trailing string | undefined",
        owner: "trailing string | undefined",
      },
      /**
       * Stops new transactions from locking keys, and waits until the present ones have finished. `stepMs`
       * replaces the leader's limit of each step, after that has proved too short (R144).
       */
      drain: { barrier: "string", shards: "positive", stepMs: "trailing positive | undefined" },
      /** Pauses writes. */
      hold: {
        barrier: "string",
        backupOf: "trailing string | undefined",
        owner: "trailing string | undefined",
      },
      /** Opens the cuts and resumes writes. */
      release: { barrier: "string", heldMicros: "uint", cuts: "CutTtl[]" },
      cancel: { barrier: "string" },
      renew: { cut: "CutTtl" },
      close: { names: "CutName[]" },
      /** Changes nothing. */
      list: {},
    },
  },
  CutResponse: {
    clockMicros: "uint",
    /**
     * The step covered the keys from the request's key to this encoded boundary; empty for the end of the
     * keyspace.
     */
    end: "bytes",
    result: "...CutResult",
  },
  CutResult: {
    tag: "kind",
    variants: {
      /** The leader accepts a barrier after `waitMs`, and gives each of its steps `stepMs`. */
      probed: { waitMs: "uint", stepMs: "positive", open: "uint", openMax: "positive" },
      held: { heldMicros: "uint", open: "uint", openMax: "positive" },
      listed: { cuts: "ListedCut[]" },
      done: {},
      /** The barrier has failed at this shard, or the named cuts are not open. */
      void: { reason: "string" },
    },
  },
  /** An open cut. */
  ListedCut: {
    name: "string",
    /** The snapshot's id; empty if the shard does not store it. */
    id: "string",
    /** The shard's clock at the cut. */
    micros: "uint",
    expiresMs: "uint",
    savedBytes: "uint",
  },
} as const;

type Schema = typeof records & { readonly CutTtl: Field<CutTtl>; readonly CutName: Field<string> };

const schema: Schema = {
  ...records,
  CutTtl: { write: cutTtlFields, read: (r) => readCutTtl(r.any()) },
  CutName: scalar((r) => readCutName(r.any())),
};

export type CutRequest = TypeOf<Schema, "CutRequest">;
export type CutStep = TypeOf<Schema, "CutStep">;
export type CutResponse = TypeOf<Schema, "CutResponse">;
export type CutResult = TypeOf<Schema, "CutResult">;
/** How many cuts a shard has open, and how many it may have. */
export type CutCount = Pick<Extract<CutResult, { kind: "held" }>, "open" | "openMax">;

export const cutRequestCodec: Codec<CutRequest> = codecOf(schema, "CutRequest");

const response = servedCodecOf(codecOf(schema, "CutResponse"));
export const appendCutResponse: ServedCodec<CutResponse>["append"] = response.append;
export const readCutResponse: ServedCodec<CutResponse>["read"] = response.read;
