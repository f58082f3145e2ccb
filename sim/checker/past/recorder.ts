import {
  type Attribution,
  commandAttribution,
  commandKey,
  commandTag,
  commandTxn,
  type Decided,
  decodeCommitResponse,
  decodeCommitStep,
  decodeHistoryLimits,
  decodeSettle,
  decodeTxn,
  expireTag,
  historyLimitsTag,
  latin1Of,
  noAttribution,
  operationTags,
  repeatsWrite,
  type ShardDescriptor,
  settleTag,
  type TxnTry,
  txnKeys,
  type Verdict,
  type WriteResult,
} from "#proto";
import { type Access, Ledger, type Row, type Transaction, type Write } from "./ledger.ts";
import { Windows } from "./windows.ts";

/** A user row as an entry wrote it, with the state of the shard at that moment. */
export interface RowWrite {
  /** Encoded. */
  readonly key: Uint8Array;
  readonly after: Row | undefined;
  readonly clockMicros: number;
  readonly watermarkMs: number;
}

/** A log command, as the first replica has applied it. */
export interface Applied {
  /** Names its position in the logs. */
  readonly id: string;
  readonly keyspace: number;
  /** Undefined if the shard is frozen, or the entry has split, merged or thawed it. */
  readonly shard: ShardDescriptor | undefined;
  /** The timestamp that R25 gives it. */
  readonly micros: number;
  readonly command: Uint8Array;
  /** As in its log entry. */
  readonly separatesWrites?: boolean | undefined;
  /** Undefined for a command that no router has sent. */
  readonly result: WriteResult | undefined;
  readonly writes: readonly RowWrite[];
}

/**
 * Enters applied commands into the ledger, with the commit times that R75 prescribes: the command's timestamp
 * within one shard, and otherwise the time with which the home has responded.
 */
export class Recorder {
  readonly ledger: Ledger = new Ledger();
  readonly windows: Windows = new Windows(this.ledger);
  /** Undefined after the part's finish. */
  readonly #parts = new Map<string, TxnTry | undefined>();
  /** Undefined for a transaction without a commit time. */
  readonly #decided = new Map<string, Transaction | undefined>();

  applied(applied: Applied): void {
    const { command, result } = applied;
    const tag = commandTag(command);
    if (tag === expireTag) return this.#expire(applied, applied.writes);
    if (tag === historyLimitsTag)
      return this.windows.applied(
        applied.keyspace,
        applied.shard,
        decodeHistoryLimits(command),
        applied.micros,
      );
    if (tag === settleTag) {
      const settle = decodeSettle(command);
      if (settle.kind === "finish") this.#finish(applied, settle.txnId, settle.key, settle.verdict);
      return;
    }
    if (tag !== operationTags.step) return this.#write(this.#afterHidden(applied));
    if (result?.kind !== "evaluated") return;
    const step = decodeCommitStep(commandTxn(command));
    if (step.kind === "finish") return this.#finish(applied, step.txnId, commandKey(command), step.verdict);
    const rest = this.#afterHidden(applied);
    const response = decodeCommitResponse(result.response);
    if (step.kind === "decide" && response.kind === "decided") this.#decide(rest, step, response);
    if (step.kind !== "prepare" || response.kind !== "voted" || !response.isLocked) return;
    const name = partName(applied, step.txnId, commandKey(command));
    if (!this.#parts.has(name)) this.#parts.set(name, step);
  }

  /** A command first removes its keys that the watermark hides, and then takes a new timestamp (R26). */
  #afterHidden(applied: Applied): Applied {
    const isHidden = ({ key, after, watermarkMs }: RowWrite): boolean =>
      after === undefined &&
      (this.ledger.current(applied.keyspace, key)?.expiresMs ?? Number.POSITIVE_INFINITY) <= watermarkMs;
    const count = applied.writes.findIndex((write) => !isHidden(write));
    const hidden = count < 0 ? applied.writes : applied.writes.slice(0, count);
    const last = hidden.at(-1);
    if (last === undefined) return applied;
    this.#expire({ ...applied, id: `the expiry before ${applied.id}` }, hidden);
    return { ...applied, micros: last.clockMicros + 1, writes: applied.writes.slice(hidden.length) };
  }

  #expire(applied: Applied, rows: readonly RowWrite[]): void {
    const writes = rows.map((row) => ({ ...row, isExpiry: true, transaction: transactionOf(applied) }));
    this.ledger.record({ ...applied, reads: [], ranges: [], writes });
  }

  #write(applied: Applied): void {
    if (applied.writes.length === 0) return;
    const { command } = applied;
    const txn = commandTag(command) === operationTags.txn ? decodeTxn(commandTxn(command)) : undefined;
    const start = (micros = applied.micros): Transaction =>
      transactionOf({ id: applied.id, micros }, commandAttribution(command));
    const isIndependent = txn?.mode === "independent" || commandTag(command) === operationTags.slice;
    const whole = isIndependent ? undefined : start();
    const areSeparate = applied.separatesWrites === true && repeatsWrite(txn?.then ?? []);
    const writes = applied.writes.map((row) =>
      writeOf(row, whole ?? start(areSeparate ? row.clockMicros : applied.micros)),
    );
    this.ledger.record({ ...applied, reads: txn === undefined ? [] : txnKeys(txn), ranges: [], writes });
  }

  #decide(applied: Applied, step: TxnTry, { txnId, verdict, commitMicros }: Decided): void {
    if (verdict === "abort" || this.#decided.has(txnId)) return;
    const timed =
      commitMicros === undefined
        ? undefined
        : transactionOf({ id: txnId, micros: commitMicros }, step.provenance);
    this.#decided.set(txnId, timed);
    if ((commitMicros ?? 0) > applied.micros + 1_000)
      this.ledger.count("homes whose clock a vote raised by over 1 ms");
    this.#execute(applied, step, verdict, timed);
  }

  #finish(applied: Applied, txnId: string, key: Uint8Array, verdict: Verdict): void {
    const name = partName(applied, txnId, key);
    const prepare = this.#parts.get(name);
    if (prepare === undefined) return;
    this.#parts.set(name, undefined);
    if (verdict === "abort") return;
    const timed = this.#decided.get(txnId);
    if ((timed?.micros ?? 0) > applied.micros + 1_000)
      this.ledger.count("parts whose clock a finish raised by over 1 ms");
    this.#execute(applied, prepare, verdict, timed);
  }

  #execute(
    applied: Applied,
    { part: { txn, ranges } }: TxnTry,
    branch: "then" | "else",
    timed: Transaction | undefined,
  ): void {
    const { ledger } = this;
    const transaction = timed ?? transactionOf(applied);
    const { id, micros } = transaction;
    const reads = [...txn.if, ...txn[branch]].map(({ key }) => key);
    const writes = applied.writes.map((row) => writeOf(row, transaction));
    ledger.record({ id, micros, keyspace: applied.keyspace, reads, ranges, writes });
  }
}

function transactionOf(
  { id, micros }: Pick<Access, "id" | "micros">,
  { by, action }: Attribution = noAttribution,
): Transaction {
  return { id, micros, by, action, changes: [] };
}

function writeOf({ key, after }: RowWrite, transaction: Transaction): Write {
  return { key, after, isExpiry: false, transaction };
}

function partName({ keyspace }: Applied, txnId: string, key: Uint8Array): string {
  return `${txnId} ${keyspace} ${latin1Of(key)}`;
}
