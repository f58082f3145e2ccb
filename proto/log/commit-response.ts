import { encode, FieldReader } from "../codec/msgpack.ts";
import { type ApplyLimit, applyLimits } from "./apply-limits.ts";
import {
  addressFields,
  optionalFailure,
  optionalFailureFields,
  type PartAddress,
  readAddress,
  readIntegers,
  readTxnId,
  readVerdict,
  readVote,
  type Verdict,
  type Vote,
  verdicts,
  voteFields,
} from "./commit-step.ts";
import type { Sliced } from "./delete-slice.ts";
import { commitTimeFields, readCommitTime } from "./provenance.ts";
import {
  type BranchFailure,
  decodeTxnResponse,
  encodeTxnResponse,
  readResult,
  resultFields,
  type TxnOpResult,
  type TxnResponse,
} from "./txn-result.ts";

/** The results of one part. `at` has the position of each in the whole transaction's branch. */
export interface Receipt {
  readonly at: readonly number[];
  /** Only a best-effort transaction has rejections. */
  readonly results: readonly TxnOpResult[];
}

/** What the home knows of a transaction, and its parts need in order to finish. */
export interface Resolution {
  readonly verdict: Verdict;
  /** Absent after an abort, and for a transaction without a commit time. */
  readonly commitMicros?: number | undefined;
}

/** The response to a prepare. */
export interface Voted extends Vote {
  readonly kind: "voted";
  /**
   * False if a condition failed and the transaction has no second branch: nothing was stored, and no finish
   * is due.
   */
  readonly isLocked: boolean;
  /** The number of keys in each of the part's ranges; empty unless `isLocked`. */
  readonly counts: readonly number[];
}

/** The response to a decide. It is stored under the idempotency key, so a replay may name an earlier try. */
export interface Decided {
  readonly kind: "decided";
  readonly txnId: string;
  /** Whether all conditions held. */
  readonly succeeded: boolean;
  /** `abort` if an op failed, or if a condition failed and the transaction has no second branch. */
  readonly verdict: Verdict;
  readonly failure?: BranchFailure;
  /** The parts in the commit record. Empty if there is no record. */
  readonly parts: readonly PartAddress[];
  /** The results of the home's part. */
  readonly receipt: Receipt;
  /** Set if the transaction has committed, and its decide had a provenance. */
  readonly commitMicros?: number | undefined;
}

/** A transaction, a prepare or a decide was rejected, because of the size of its keys' values (R115). */
export interface OverLimit {
  readonly kind: "over_limit";
  readonly limit: ApplyLimit;
}

/**
 * The response to a commit step, a transaction or a delete slice. The first two share the records of
 * idempotency keys, so after a split or a merge either can replay the response of the other.
 */
export type CommitResponse =
  | TxnResponse
  | Voted
  | Decided
  /** The decide was rejected, because its ticket is not above `abortedThrough` (R47). */
  | { readonly kind: "stale_ticket"; readonly abortedThrough: number }
  /** The prepare or decide was rejected, because counting its ranges exceeds `txnReadBytesMax`. */
  | { readonly kind: "read_limit" }
  /** The part holds no lock any more. There is no receipt after an abort, or if it has aged out. */
  | { readonly kind: "finished"; readonly receipt?: Receipt }
  | ({ readonly kind: "resolved" } & Resolution)
  | { readonly kind: "forgotten" }
  /** No purge has erased the value of a `CheckPurge`. */
  | { readonly kind: "not_purged" }
  | Sliced
  | OverLimit;

/** Above the tags of `TxnResponse`. */
const tags = {
  voted: 16,
  decided: 17,
  stale_ticket: 18,
  read_limit: 19,
  finished: 20,
  resolved: 21,
  forgotten: 22,
  sliced: 23,
  over_limit: 24,
  not_purged: 25,
} as const;

export function encodeCommitResponse(response: CommitResponse): Uint8Array {
  switch (response.kind) {
    case "voted":
      return encode([tags.voted, voteFields(response), response.isLocked, response.counts]);
    case "decided":
      return encode([
        tags.decided,
        response.txnId,
        response.succeeded,
        verdicts.indexOf(response.verdict),
        optionalFailureFields(response.failure),
        response.parts.map(addressFields),
        receiptFields(response.receipt),
        ...commitTimeFields(response.commitMicros),
      ]);
    case "stale_ticket":
      return encode([tags.stale_ticket, response.abortedThrough]);
    case "finished":
      return encode([tags.finished, response.receipt === undefined ? null : receiptFields(response.receipt)]);
    case "resolved":
      return encode([
        tags.resolved,
        verdicts.indexOf(response.verdict),
        ...commitTimeFields(response.commitMicros),
      ]);
    case "sliced":
      return encode([
        tags.sliced,
        response.deleted,
        response.commitMicros,
        response.locked,
        response.rest ?? null,
      ]);
    case "over_limit":
      return encode([tags.over_limit, response.limit]);
    case "read_limit":
    case "forgotten":
    case "not_purged":
      return encode([tags[response.kind]]);
    default:
      return encodeTxnResponse(response);
  }
}

/** @throws ProtocolError; keys and values are views */
export function decodeCommitResponse(bytes: Uint8Array): CommitResponse {
  // Every response is a short array whose first field is a one-byte tag.
  if ((bytes[1] ?? 0) < tags.voted) return decodeTxnResponse(bytes);
  const f = FieldReader.of(bytes, "commit response");
  switch (f.choice(Object.values(tags))) {
    case tags.voted:
      return { kind: "voted", ...readVote(f.any()), isLocked: f.boolean(), counts: readIntegers(f) };
    case tags.decided:
      return {
        kind: "decided",
        txnId: readTxnId(f.any()),
        succeeded: f.boolean(),
        verdict: readVerdict(f),
        ...optionalFailure(f),
        parts: f.list(readAddress),
        receipt: readReceipt(f),
        ...readCommitTime(f),
      };
    case tags.stale_ticket:
      return { kind: "stale_ticket", abortedThrough: f.integer() };
    case tags.finished: {
      const receipt = f.optional(readReceipt);
      return receipt === undefined ? { kind: "finished" } : { kind: "finished", receipt };
    }
    case tags.resolved:
      return { kind: "resolved", verdict: readVerdict(f), ...readCommitTime(f) };
    case tags.sliced:
      return {
        kind: "sliced",
        deleted: f.integer(),
        commitMicros: f.integer(),
        locked: f.list((key) => new FieldReader([key], "locked key").bytes()),
        rest: f.optional((r) => r.bytes()),
      };
    case tags.over_limit:
      return { kind: "over_limit", limit: f.choice(applyLimits) };
    case tags.read_limit:
      return { kind: "read_limit" };
    case tags.not_purged:
      return { kind: "not_purged" };
    default:
      return { kind: "forgotten" };
  }
}

function receiptFields({ at, results }: Receipt): readonly unknown[] {
  return [at, results.map(resultFields)];
}

function readReceipt(outer: FieldReader): Receipt {
  const f = new FieldReader(outer.any(), "receipt");
  return { at: readIntegers(f), results: f.list(readResult) };
}
