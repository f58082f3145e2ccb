/**
 * The steps of the two-phase commit of a transaction over several shards (ADR 28). A router sends each as an
 * ordinary write, addressed by a key, so router sessions deduplicate it (R23, R49). All keys and bounds are
 * encoded keys.
 * @module
 */

import { encodeTransient, FieldReader, ProtocolError } from "../codec/msgpack.ts";
import { encodedKeyBytesMax } from "../keys/keys.ts";
import { type Fingerprint, isCommandId } from "./idempotency.ts";
import { type Provenance, provenanceFields, readProvenance, readTimeMicros } from "./provenance.ts";
import { type Branch, decodeTxn, emptyTxn, encodeTxn, type Txn, txnKeys, txnOpsMax } from "./txn.ts";
import { type BranchFailure, failureFields, readFailure } from "./txn-result.ts";

/** Limit of shards in one transaction. The router enforces it. */
export const txnShardsMax = 256;
/** Limit of the bytes that one transaction reads on all shards together, counted ranges included. */
export const txnReadBytesMax: number = 4 * 2 ** 20;
/** Limit of the slots that the ranges of one part search in a hash keyspace (R13). Any two ranges fit. */
export const txnSlotsMax: number = 2 ** 17;
const txnIdLengthMax = 64;
const claimIdsMax = 2;

/** The address of a part or of a home: the key by which its steps are routed. */
export interface PartAddress {
  readonly keyspace: number;
  readonly key: Uint8Array;
}

/** Keys between two bounds. An empty `end` is unbounded. */
export interface KeyBounds {
  readonly start: Uint8Array;
  readonly end: Uint8Array;
}

/** A range whose keys are counted. It must lie within one shard (R46). */
export interface CountedRange extends KeyBounds {
  /** For a hash keyspace: only the user keys in these bounds. `start` and `end` are then slot boundaries. */
  readonly keys?: KeyBounds;
  /** If present, the part's conditions hold only if the range has exactly this many keys. */
  readonly count?: number;
  /** The slots that are searched for `keys` count against `txnSlotsMax`, and not as bytes read. */
  readonly countsSlots?: true;
}

/**
 * The use of a caller's idempotency key. It is rejected if any of its ids has a record at `key`, and a
 * transaction that writes records them all (R70). The key only selects the shard, and is never written.
 */
export interface Claim {
  readonly key: Uint8Array;
  readonly ids: readonly string[];
  /** The branches of the whole transaction that write. Any other leaves the key unused. */
  readonly branches: readonly Verdict[];
  /** Of the whole request. */
  readonly fingerprint: Fingerprint;
}

/** One shard's share of a transaction. It may be empty. */
export interface TxnPart {
  /** Atomic or best-effort, never independent. */
  readonly txn: Txn;
  readonly ranges: readonly CountedRange[];
  /** The position of each op in the whole transaction's branch. Results and failures name these positions. */
  readonly positions: Readonly<Record<Branch, readonly number[]>>;
}

/** What a branch would do. `readBytes` includes the counted ranges. */
export interface BranchTrial {
  readonly readBytes: number;
  readonly failure?: BranchFailure | undefined;
}

/** The vote of one part, or of several combined. */
export interface Vote {
  /** Whether all conditions hold. */
  readonly holds: boolean;
  readonly then: BranchTrial;
  readonly else: BranchTrial;
}

/** What the prepares and the decide of one try have in common. */
export interface TxnTry {
  /** Random, and new for every try. At most 64 visible ASCII characters. */
  readonly txnId: string;
  /** The home's clock as the router last received it; at least 1 (R47). */
  readonly ticket: number;
  /**
   * When the first try started, in µs since 1970. The older transaction waits for a lock, and the younger
   * gives up.
   */
  readonly priority: number;
  /** Whether the whole transaction has an `else`. If not, a failed condition ends it without a lock. */
  readonly hasElse: boolean;
  readonly part: TxnPart;
  /** Present if the transaction gets a commit time. */
  readonly provenance?: Provenance | undefined;
  /**
   * With `provenance`: the limits of stored values do not apply to the part (R115). Earlier builds ignore the
   * field, and have no such limits.
   */
  readonly isUnlimited?: true | undefined;
  /** With `provenance`, in the step of the shard that holds its key. Needs `gates.claims`. */
  readonly claim?: Claim | undefined;
}

/** Locks a part and votes. */
export interface Prepare extends TxnTry {
  readonly kind: "prepare";
  readonly home: PartAddress;
  /**
   * True if this is the try's only prepare. It then holds no lock while it waits, so it may wait at any age.
   */
  readonly isSole: boolean;
}

/** Chooses the branch and executes the home's part: the serialization point. */
export interface Decide extends TxnTry {
  readonly kind: "decide";
  /** The combined votes of all other parts. */
  readonly votes: Vote;
  /** The parts that hold locks. */
  readonly parts: readonly PartAddress[];
  /** Of the whole request. It is compared under the command's idempotency key. */
  readonly fingerprint: Fingerprint;
  /** With `provenance`: the highest clock of a shard that has voted. The commit time is above it (R75). */
  readonly votedMicros?: number | undefined;
  /**
   * With `provenance`: the idempotency key under which an abort is recorded, so that the command's own stays
   * unused (R70).
   */
  readonly abortId?: string | undefined;
}

/** The branch that every part executes, or `abort`. */
export type Verdict = (typeof verdicts)[number];
export const verdicts = ["abort", "then", "else"] as const;

/** Executes and unlocks the part at the command's key. If the part is gone, it returns the receipt. */
export interface Finish {
  readonly kind: "finish";
  readonly txnId: string;
  readonly verdict: Verdict;
  /**
   * The transaction has no idempotency key, so no later request can need the receipt, and it is not stored
   * (R69).
   */
  readonly skipsReceipt?: true | undefined;
  /** The commit time that the home has chosen, if the transaction has one. */
  readonly commitMicros?: number | undefined;
}

/** Asks the home for the verdict. Without a commit record, the home aborts the ticket (R47). */
export interface Resolve {
  readonly kind: "resolve";
  readonly txnId: string;
  readonly ticket: number;
}

/**
 * Deletes commit records whose parts have all finished (R50). Ids without a record in this shard are ignored.
 */
export interface Forget {
  readonly kind: "forget";
  readonly txnIds: readonly string[];
}

/**
 * Precedes the replay of a result that holds the value of the command's key at `revision`. It is rejected as
 * `expired` if a purge may have erased that value (R120).
 */
export interface CheckPurge {
  readonly kind: "check_purge";
  readonly revision: number;
}

export type CommitStep = Prepare | Decide | Finish | Resolve | Forget | CheckPurge;

const tags = { prepare: 1, decide: 2, finish: 3, resolve: 4, forget: 5, check_purge: 6 } as const;
const tagValues = Object.values(tags);

export function encodeCommitStep(step: CommitStep): Uint8Array {
  return encodeTransient([tags[step.kind], ...stepFields(step)]);
}

function stepFields(step: CommitStep): readonly unknown[] {
  switch (step.kind) {
    case "prepare": {
      const { provenance, isUnlimited, claim } = step;
      const options = trailingFields(isUnlimited, [claim && claimFields(claim)]);
      const timed = provenance === undefined ? [] : [provenanceFields(provenance), ...options];
      return [...tryFields(step), addressFields(step.home), step.isSole, ...timed];
    }
    case "decide": {
      const { length, checksum } = step.fingerprint;
      const { votes, parts, provenance, votedMicros = 0, isUnlimited, abortId, claim } = step;
      const options = trailingFields(isUnlimited, [abortId, claim && claimFields(claim)]);
      const timed = provenance === undefined ? [] : [provenanceFields(provenance), votedMicros, ...options];
      return [...tryFields(step), voteFields(votes), parts.map(addressFields), length, checksum, ...timed];
    }
    case "finish": {
      const { txnId, verdict, skipsReceipt, commitMicros } = step;
      return [txnId, verdicts.indexOf(verdict), ...trailingFields(skipsReceipt, [commitMicros])];
    }
    case "resolve":
      return [step.txnId, step.ticket];
    case "check_purge":
      return [step.revision];
    default:
      return [step.txnIds];
  }
}

/**
 * Decodes and validates a step completely: one that passes cannot make apply throw (R12). Keys and values are
 * views.
 * @throws ProtocolError
 */
export function decodeCommitStep(bytes: Uint8Array): CommitStep {
  const f = FieldReader.of(bytes, "commit step");
  switch (f.choice(tagValues)) {
    // Every replica decodes every step. In V8, a spread would cost more than all the checks together.
    case tags.prepare: {
      const { txnId, ticket, priority, hasElse, part } = readTry(f);
      const home = readAddress(f.any());
      const isSole = f.boolean();
      const provenance = f.optional((r) => readProvenance(r.any()));
      const isUnlimited = readOption(f) || undefined;
      const claim = f.optional((r) => readClaim(r.any()));
      return {
        kind: "prepare",
        txnId,
        ticket,
        priority,
        hasElse,
        part,
        home,
        isSole,
        provenance,
        isUnlimited,
        claim,
      };
    }
    case tags.decide: {
      const { txnId, ticket, priority, hasElse, part } = readTry(f);
      const votes = readVote(f.any());
      const parts = atMost(f.list(readAddress), txnOpsMax, "parts");
      const fingerprint = readFingerprint(f);
      const provenance = f.optional((r) => readProvenance(r.any()));
      const votedMicros = provenance && readTimeMicros(f);
      const isUnlimited = readOption(f) || undefined;
      const abortId = f.optional((r) => readCommandId(r.any()));
      const claim = f.optional((r) => readClaim(r.any()));
      return {
        kind: "decide",
        txnId,
        ticket,
        priority,
        hasElse,
        part,
        votes,
        parts,
        fingerprint,
        provenance,
        votedMicros,
        isUnlimited,
        abortId,
        claim,
      };
    }
    case tags.finish: {
      const txnId = readTxnId(f.any());
      const verdict = readVerdict(f);
      const skipsReceipt = readOption(f) || undefined;
      return { kind: "finish", txnId, verdict, skipsReceipt, commitMicros: f.optional(readTimeMicros) };
    }
    case tags.resolve:
      return { kind: "resolve", txnId: readTxnId(f.any()), ticket: f.integer(1) };
    case tags.check_purge:
      return { kind: "check_purge", revision: f.integer() };
    default:
      return { kind: "forget", txnIds: atMost(f.list(readTxnId), txnOpsMax, "transaction ids") };
  }
}

function tryFields({ txnId, ticket, priority, hasElse, part }: TxnTry): readonly unknown[] {
  const ranges = part.ranges.map(({ start, end, keys, count, countsSlots }) => [
    start,
    end,
    keys === undefined ? null : [keys.start, keys.end],
    count ?? null,
    ...optionFields(countsSlots),
  ]);
  const txn = txnKeys(part.txn).length === 0 ? null : encodeTxn(part.txn, (key) => key);
  return [txnId, ticket, priority, hasElse, txn, ranges, part.positions.then, part.positions.else];
}

function readTry(f: FieldReader): TxnTry {
  const txnId = readTxnId(f.any());
  const ticket = f.integer(1);
  const priority = f.integer();
  const hasElse = f.boolean();
  const txn = f.optional((r) => decodeTxn(r.bytes())) ?? emptyTxn;
  const ranges = f.list(readRange);
  const positions = { then: readIntegers(f), else: readIntegers(f) };
  const part = { txn, ranges, positions };
  if (txnKeys(txn).length + part.ranges.length > txnOpsMax) fail(`more than ${txnOpsMax} operations`);
  if (txn.mode === "independent") fail("a part cannot be in independent mode");
  if (positions.then.length !== txn.then.length || positions.else.length !== txn.else.length)
    fail("expected one position per operation");
  if (!hasElse && txn.else.length > 0) fail("unexpected operations in the second branch");
  return { txnId, ticket, priority, hasElse, part };
}

function readRange(value: unknown): CountedRange {
  const f = new FieldReader(value, "counted range");
  const bounds = readBounds(f);
  const keys = f.optional((r) => readBounds(new FieldReader(r.any(), "counted keys")));
  const count = f.optional((r) => r.integer());
  if (keys !== undefined && ![bounds.start, bounds.end].every(({ length }) => length === 0 || length === 2))
    fail("a range of user keys must lie between slots");
  const range = {
    ...bounds,
    ...(keys === undefined ? {} : { keys }),
    ...(count === undefined ? {} : { count }),
  };
  return readOption(f) ? { ...range, countsSlots: true } : range;
}

/** An option is a trailing field that is written only if it is set. */
function optionFields(option: true | undefined): readonly unknown[] {
  return option === undefined ? [] : [option];
}

/** An option and the optional fields that follow it, up to the last one that is set. */
function trailingFields(option: true | undefined, later: readonly unknown[]): readonly unknown[] {
  const count = later.findLastIndex((field) => field !== undefined) + 1;
  if (count === 0) return optionFields(option);
  return [option === true, ...later.slice(0, count).map((field) => field ?? null)];
}

function readOption(f: FieldReader): boolean {
  return f.optional((r) => r.boolean()) === true;
}

function readBounds(f: FieldReader): KeyBounds {
  const bounds = { start: f.bytes(), end: f.bytes() };
  // The bound after the longest key has one more byte.
  if (Math.max(bounds.start.length, bounds.end.length) > encodedKeyBytesMax + 1) fail("a bound is too long");
  return bounds;
}

function claimFields({ key, ids, branches, fingerprint }: Claim): readonly unknown[] {
  return [
    key,
    ids,
    branches.map((branch) => verdicts.indexOf(branch)),
    fingerprint.length,
    fingerprint.checksum,
  ];
}

function readClaim(value: unknown): Claim {
  const f = new FieldReader(value, "claim");
  const key = readKey(f);
  const ids = atMost(f.list(readCommandId), claimIdsMax, "idempotency keys in a claim");
  const branches = readIntegers(f).map((index) => verdicts[index] ?? fail("unknown verdict"));
  return { key, ids, branches, fingerprint: readFingerprint(f) };
}

function readFingerprint(f: FieldReader): Fingerprint {
  const fingerprint = { length: f.integer(), checksum: f.integer() };
  return Math.max(fingerprint.length, fingerprint.checksum) < 2 ** 32
    ? fingerprint
    : fail("invalid fingerprint");
}

function readKey(f: FieldReader): Uint8Array {
  const key = f.bytes();
  return key.length > 0 && key.length <= encodedKeyBytesMax ? key : fail("invalid key length");
}

export function addressFields({ keyspace, key }: PartAddress): readonly unknown[] {
  return [keyspace, key];
}

/** @throws ProtocolError */
export function readAddress(value: unknown): PartAddress {
  const f = new FieldReader(value, "part address");
  return { keyspace: f.integer(1), key: readKey(f) };
}

export function voteFields(vote: Vote): readonly unknown[] {
  const trialFields = ({ readBytes, failure }: BranchTrial) => [readBytes, optionalFailureFields(failure)];
  return [vote.holds, ...trialFields(vote.then), ...trialFields(vote.else)];
}

/** @throws ProtocolError */
export function readVote(value: unknown): Vote {
  const f = new FieldReader(value, "vote");
  const readTrial = (): BranchTrial => ({ readBytes: f.integer(), ...optionalFailure(f) });
  return { holds: f.boolean(), then: readTrial(), else: readTrial() };
}

export function optionalFailureFields(failure: BranchFailure | undefined): unknown {
  return failure === undefined ? null : failureFields(failure);
}

/** @throws ProtocolError */
export function optionalFailure(f: FieldReader): { failure?: BranchFailure } {
  const r = f.optional((outer) => new FieldReader(outer.any(), "failure"));
  return r === undefined ? {} : { failure: readFailure(r) };
}

/** The failure that comes first in the branch. */
export function firstFailure(a?: BranchFailure, b?: BranchFailure): BranchFailure | undefined {
  return a === undefined || (b !== undefined && b.index < a.index) ? b : a;
}

/** @throws ProtocolError */
export function readVerdict(f: FieldReader): Verdict {
  return verdicts[f.integer()] ?? fail("unknown verdict");
}

/** @throws ProtocolError */
export function readIntegers(f: FieldReader): number[] {
  return f.list((n) => (typeof n === "number" && Number.isSafeInteger(n) && n >= 0 ? n : fail("bad number")));
}

/** @throws ProtocolError */
export function readTxnId(value: unknown): string {
  const isValid = typeof value === "string" && value.length <= txnIdLengthMax && /^[\x21-\x7e]+$/.test(value);
  return isValid ? value : fail("invalid transaction id");
}

function readCommandId(value: unknown): string {
  return typeof value === "string" && isCommandId(value) ? value : fail("invalid idempotency key");
}

function atMost<T>(list: T[], max: number, what: string): T[] {
  return list.length <= max ? list : fail(`more than ${max} ${what}`);
}

function fail(reason: string): never {
  throw new ProtocolError(`commit step: ${reason}`);
}
