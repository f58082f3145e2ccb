import { isDeepStrictEqual } from "node:util";
import { type AdminRequest, idempotencyKeyOf, inRange, keyAfter, txnItems } from "#proto";
import type {
  KeyRange,
  RangeDeleteIntent,
  ReadIntent,
  ReadOutcome,
  ScanIntent,
  ScanOutcome,
  TxnIntent,
  TxnOutcome,
  TxnRequest,
  UndoIntent,
} from "#router/routing";
import { entryOf } from "../checker/entry-of.ts";
import type { Call, History, KeyResponse, Moment, Operation } from "../checker/history.ts";
import type { StoreOperation } from "../checker/store/history.ts";
import { coveredRange } from "../workload/scans.ts";
import { nameOfKey } from "./contents.ts";
import { withDistinctValues } from "./distinct-values.ts";
import {
  type Exchange,
  exchangesOfResult,
  type NamedOp,
  type NamedTxn,
  namedOp,
  responseOfStored,
} from "./outcomes.ts";
import { type Span, transactionGroups, UserTransactions } from "./user-transactions.ts";

type WriteIntent = Omit<TxnIntent, "timeoutMs">;

/**
 * A write that may be in flight. Retries with the same idempotency key or sequence number are copies of one
 * write.
 */
interface Write {
  readonly called: Moment;
  readonly keyspace: string;
  readonly txn: TxnRequest;
  readonly branches: NamedTxn;
  /** The number of copies that may have been applied. */
  inDoubt: number;
}

/** A scan or range delete, which affects every key in its range. */
interface RangeOperation {
  readonly called: Moment;
  readonly returned?: Moment;
  readonly keyspace: string;
  readonly range: KeyRange;
  /** The names of the keys that are recorded separately. */
  readonly except: ReadonlySet<string>;
  readonly exchange: Omit<Exchange, "key">;
}

/** Records all key operations that users send to a cluster, through any node, and their responses. */
export class UserHistory {
  readonly #nowMs: () => number;
  readonly #operations: Operation[] = [];
  readonly #writes = new Set<Write>();
  readonly #writesById = new Map<string, Write[]>();
  readonly #rangeOperations: RangeOperation[] = [];
  /** Every key that users have accessed, by its name in the history. */
  readonly #keys = new Map<string, { readonly keyspace: string; readonly key: Uint8Array }>();
  /**
   * The keyspaces that are not checked: those with an undo, and deleted ones, because a later key may belong
   * to a new keyspace of the same name.
   */
  readonly #removed = new Set<string>();
  readonly #transactions = new UserTransactions();
  /**
   * The requests that opened snapshots, by snapshot id. Every read of a snapshot takes effect during that
   * request.
   */
  readonly #snapshots = new Map<string, Required<Span>>();
  #lastPurge: Moment | undefined;
  #order = 0;

  /** @param nowMs - the simulation's clock */
  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  read(intent: ReadIntent): (outcome: ReadOutcome) => void {
    const called = this.#moment();
    const opened = this.#snapshots.get(intent.snapshot ?? "");
    const { keyspace, consistency, maxStalenessMs, minRevision } = intent;
    const key = this.#name(keyspace, intent.key);
    const bounds = {
      ...(maxStalenessMs === undefined ? {} : { maxStalenessMs }),
      ...(minRevision === undefined ? {} : { minRevision }),
    };
    const kinds = { linearizable: "get", leader: "leaderGet" } as const;
    const call: Call =
      consistency === "stale" ? { kind: "staleGet", ...bounds } : { kind: kinds[consistency] };
    return (outcome) => {
      if (outcome.kind === "failed" || this.#mayBePurged(opened)) return;
      const { stalenessMs } = outcome;
      const response: KeyResponse =
        outcome.kind === "absent" ? { kind: "absent" } : responseOfStored(outcome.stored);
      const staleness = stalenessMs === undefined ? {} : { stalenessMs };
      const span = opened ?? { called, returned: this.#moment() };
      this.#add(span.called, span.returned, { key, call, response: { ...response, ...staleness } });
      const stored = outcome.kind === "found" ? outcome.stored : undefined;
      if (opened !== undefined) this.#transactions.readInSnapshot(opened, keyspace, intent.key, stored);
      else if (consistency !== "stale") this.#transactions.read(span, keyspace, intent.key, stored);
    };
  }

  openSnapshot(): (id: string) => void {
    const called = this.#moment();
    return (id) => this.#snapshots.set(id, this.#snapshots.get(id) ?? { called, returned: this.#moment() });
  }

  txn(intent: WriteIntent): (outcome: TxnOutcome) => void {
    const write = this.#writeOf(intent);
    write.inDoubt += 1;
    return (outcome) => {
      if (outcome.kind === "failed") {
        if (outcome.outcome === "not_applied") write.inDoubt -= 1;
        return;
      }
      if (!this.#writes.delete(write)) return;
      const returned = this.#moment();
      for (const exchange of exchangesOfResult(write.branches, outcome))
        this.#add(write.called, returned, exchange);
      this.#transactions.write({ called: write.called, returned }, write.keyspace, write.txn, outcome);
    };
  }

  scan(intent: ScanIntent): (outcome: ScanOutcome) => void {
    const { keyspace, range, reverse, keysOnly, consistency } = intent;
    const opened = this.#snapshots.get(intent.snapshot ?? "");
    const called = opened?.called ?? this.#moment();
    return (outcome) => {
      if (outcome.kind === "failed" || this.#mayBePurged(opened)) return;
      const returned = opened?.returned ?? this.#moment();
      const { items, rest, stalenessMs } = outcome;
      const isStale = consistency === "stale";
      const call: Call = { kind: isStale ? "staleGet" : "get" };
      const staleness = isStale ? { stalenessMs: stalenessMs ?? 0 } : {};
      const found = new Set<string>();
      for (const { key: bytes, stored } of items) {
        const key = this.#name(keyspace, bytes);
        found.add(key);
        if (keysOnly) continue;
        this.#add(called, returned, { key, call, response: { ...responseOfStored(stored), ...staleness } });
        if (opened !== undefined) this.#transactions.readInSnapshot(opened, keyspace, bytes, stored);
      }
      const exchange = { call, response: { kind: "absent", ...staleness } } as const;
      const covered = coveredRange(range, reverse, rest);
      this.#rangeOperations.push({ called, returned, keyspace, range: covered, except: found, exchange });
      if (opened !== undefined) this.#transactions.listInSnapshot(opened, keyspace, covered, items);
    };
  }

  /**
   * Records a range delete. Regardless of its response, each key in the range may be deleted at any later
   * time.
   */
  rangeDelete({ keyspace, range }: Pick<RangeDeleteIntent, "keyspace" | "range">): void {
    const exchange = { call: { kind: "delete" } } as const;
    this.#rangeOperations.push({ called: this.#moment(), keyspace, range, except: new Set(), exchange });
  }

  /** An undo writes values that no request of the user names, so its keyspace is no longer checked. */
  undo({ keyspace, isDryRun }: Pick<UndoIntent, "keyspace" | "isDryRun">): void {
    if (!isDryRun) this.#removed.add(keyspace);
  }

  /** A purge removes keys from the open snapshots (R120), so their reads are no longer checked. */
  purge(): void {
    this.#lastPurge = this.#moment();
  }

  #mayBePurged(snapshot: Span | undefined): boolean {
    return snapshot !== undefined && snapshot.called.order < (this.#lastPurge?.order ?? 0);
  }

  admin({ operation, parameters }: AdminRequest): void {
    if (operation === "keyspaces.delete") this.#removed.add(String(parameters["name"]));
  }

  /** Returns the history for the checker, with each key as a register. */
  byKey(): Pick<History, "registers" | "of"> {
    const operations = [...this.#operations];
    const add = (called: Moment, returned: Moment | undefined, exchange: Exchange): void => {
      operations.push(this.#operation(operations.length, called, returned, exchange));
    };
    for (const { called, branches, inDoubt } of this.#writes) {
      for (const op of inDoubt > 0 ? [...branches.then, ...branches.else] : []) add(called, undefined, op);
    }
    for (const { called, returned, keyspace, range, except, exchange } of this.#rangeOperations) {
      for (const [key, known] of this.#keys) {
        const isIn = known.keyspace === keyspace && inRange(known.key, range.start, range.end);
        if (isIn && !except.has(key)) add(called, returned, { ...exchange, key });
      }
    }
    const known = operations.filter(({ key }) => !this.#isRemoved(key));
    const registers = new Map<string, Operation[]>();
    for (const operation of withDistinctValues(known))
      entryOf(registers, operation.key, () => []).push(operation);
    return { registers: [...registers.keys()], of: (register) => registers.get(register) ?? [] };
  }

  /** Returns the history as transactions, in groups that share no key. */
  byTransaction(): readonly (readonly StoreOperation[])[] {
    const open = new UserTransactions();
    for (const { called, keyspace, txn, inDoubt } of this.#writes)
      if (inDoubt > 0) open.write({ called }, keyspace, txn, undefined);
    for (const { called, keyspace, range, exchange } of this.#rangeOperations) {
      for (const known of exchange.call.kind === "delete" ? this.#keys.values() : []) {
        if (known.keyspace === keyspace && inRange(known.key, range.start, range.end))
          open.mayDelete(called, keyspace, known.key);
      }
    }
    return transactionGroups([...this.#transactions.operations, ...open.operations], this.#removed);
  }

  #isRemoved(key: string): boolean {
    const keyspace = this.#keys.get(key)?.keyspace;
    return keyspace !== undefined && this.#removed.has(keyspace);
  }

  #writeOf({ keyspace, txn, client, id = client && idempotencyKeyOf(client) }: WriteIntent): Write {
    const [first] = txnItems(txn);
    const name = id && first && `${id} ${this.#name(first.keyspace ?? keyspace, first.key)}`;
    const named = (ops: TxnRequest["then"]): NamedOp[] =>
      ops.map((op) => namedOp(op, (key) => this.#name(op.keyspace ?? keyspace, key)));
    const branches = { then: named(txn.then), else: named(txn.else) };
    // If the first request with an id was never applied, a different one can take its place.
    const sameId = name === undefined ? [] : entryOf(this.#writesById, name, () => []);
    const known = sameId.find((other) =>
      isDeepStrictEqual([other.branches, other.txn.if, other.txn.counts], [branches, txn.if, txn.counts]),
    );
    if (known !== undefined) return known;
    const write: Write = { called: this.#moment(), keyspace, txn, branches, inDoubt: 0 };
    this.#writes.add(write);
    for (const op of [...txn.then, ...txn.else]) {
      // A key may be deleted at any time after it has been attached to a lease.
      const range = { start: op.key.slice(), end: keyAfter(op.key) };
      if (op.kind === "put" && op.lease !== undefined)
        this.rangeDelete({ keyspace: op.keyspace ?? keyspace, range });
    }
    sameId.push(write);
    return write;
  }

  #name(keyspace: string, key: Uint8Array): string {
    const name = nameOfKey(keyspace, key);
    if (!this.#keys.has(name)) this.#keys.set(name, { keyspace, key: key.slice() });
    return name;
  }

  #moment(): Moment {
    return { ms: this.#nowMs(), order: this.#order++ };
  }

  #add(called: Moment, returned: Moment, exchange: Exchange): void {
    this.#operations.push(this.#operation(this.#operations.length, called, returned, exchange));
  }

  #operation(id: number, called: Moment, returned: Moment | undefined, exchange: Exchange): Operation {
    return { id, client: "user", called, ...(returned === undefined ? {} : { returned }), ...exchange };
  }
}
