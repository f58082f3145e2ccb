/**
 * Builders of the steps of a two-phase commit, for tests that play the router.
 * @module
 */
import {
  type CommitResponse,
  type CommitStep,
  type CountedRange,
  type Decide,
  decodeCommitResponse,
  emptyTxn,
  encodeCommitStep,
  type KvOperation,
  type PartAddress,
  type Prepare,
  type Txn,
  type TxnOp,
  type TxnPart,
  type WriteResult,
} from "#proto";

export const bytes = (text: string): Uint8Array => new Uint8Array(Buffer.from(text, "latin1"));

export function putOp(key: string, value: string, ttlMs?: number): TxnOp {
  const op = { kind: "put", key: bytes(key), value: bytes(value), contentType: "" } as const;
  return ttlMs === undefined ? op : { ...op, lifetime: { kind: "for", ms: ttlMs } };
}

export const getOp = (key: string): TxnOp => ({ kind: "get", key: bytes(key) });

export type PartSpec = Partial<Txn> & { readonly ranges?: readonly CountedRange[] };

/** The ops are at the even positions of their branches. */
function partOf({ ranges = [], ...spec }: PartSpec): TxnPart {
  const txn = { ...emptyTxn, ...spec };
  const positions = (ops: readonly TxnOp[]): number[] => ops.map((_, i) => 2 * i);
  return { txn, ranges, positions: { then: positions(txn.then), else: positions(txn.else) } };
}

/** An address in another keyspace. */
export const elsewhere: PartAddress = { keyspace: 9, key: bytes("elsewhere") };

export function prepareStep(txnId: string, spec: PartSpec, rest: Partial<Prepare> = {}): Prepare {
  const part = partOf(spec);
  const hasElse = part.txn.else.length > 0;
  return {
    kind: "prepare",
    txnId,
    ticket: 1,
    priority: 1,
    hasElse,
    part,
    home: elsewhere,
    isSole: false,
    ...rest,
  };
}

/** A decide with one other part, which has voted for it. */
export function decideStep(txnId: string, spec: PartSpec, rest: Partial<Decide> = {}): Decide {
  const { ticket, priority, hasElse, part } = prepareStep(txnId, spec);
  const votes = { holds: true, then: { readBytes: 0 }, else: { readBytes: 0 } };
  const fingerprint = { length: 1, checksum: 1 };
  return {
    kind: "decide",
    txnId,
    ticket,
    priority,
    hasElse,
    part,
    votes,
    parts: [elsewhere],
    fingerprint,
    ...rest,
  };
}

export function stepOperation(step: CommitStep, id?: string): KvOperation {
  return { kind: "step", body: encodeCommitStep(step), ...(id === undefined ? {} : { id }) };
}

/** Decodes the response of a transaction or a step, and passes other results through. */
export function responseOf(result: WriteResult | undefined): CommitResponse | WriteResult | undefined {
  return result?.kind === "evaluated" ? decodeCommitResponse(result.response) : result;
}
