import { type AdminRequest, inRange, type Txn, txnKeys } from "#proto";
import type {
  KeyRange,
  RangeDeleteIntent,
  ReadIntent,
  ReadOutcome,
  ScanIntent,
  ScanOutcome,
  TxnOutcome,
} from "#router/routing";
import { entryOf } from "../checker/entry-of.ts";
import type { Call, History, KeyResponse, Moment, Operation } from "../checker/history.ts";
import { coveredRange } from "../workload/scans.ts";
import { nameOfKey } from "./contents.ts";
import { withDistinctValues } from "./distinct-values.ts";
import {
  type Exchange,
  exchangesInDoubt,
  exchangesOfResult,
  type NamedTxn,
  namedOp,
  responseOfStored,
} from "./outcomes.ts";

/** A write that may be in flight. Retries with the same idempotency key are copies of one write. */
interface Write {
  readonly called: Moment;
  readonly program: NamedTxn;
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
  readonly #writesById = new Map<string, Write>();
  readonly #rangeOperations: RangeOperation[] = [];
  /** Every key that users have accessed, by its name in the history. */
  readonly #keys = new Map<string, { readonly keyspace: string; readonly key: Uint8Array }>();
  /** Deleted keyspaces. They are not checked, because a later key may belong to a new keyspace of the same name. */
  readonly #removed = new Set<string>();
  #order = 0;

  /** @param nowMs - the simulation's clock */
  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  read(intent: ReadIntent): (outcome: ReadOutcome) => void {
    const called = this.#moment();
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
      if (outcome.kind === "failed") return;
      const { stalenessMs } = outcome;
      const response: KeyResponse =
        outcome.kind === "absent" ? { kind: "absent" } : responseOfStored(outcome.stored);
      const staleness = stalenessMs === undefined ? {} : { stalenessMs };
      this.#add(called, this.#moment(), { key, call, answer: { ...response, ...staleness } });
    };
  }

  program(intent: {
    readonly keyspace: string;
    readonly program: Txn;
    readonly id?: string | undefined;
  }): (outcome: TxnOutcome) => void {
    const write = this.#writeOf(intent);
    write.inDoubt += 1;
    return (outcome) => {
      if (outcome.kind === "failed") {
        if (outcome.outcome === "not_applied") write.inDoubt -= 1;
        return;
      }
      if (!this.#writes.delete(write)) return;
      const returned = this.#moment();
      for (const exchange of exchangesOfResult(write.program, outcome.answer))
        this.#add(write.called, returned, exchange);
    };
  }

  scan({ keyspace, range, reverse, keysOnly, consistency }: ScanIntent): (outcome: ScanOutcome) => void {
    const called = this.#moment();
    return (outcome) => {
      if (outcome.kind === "failed") return;
      const returned = this.#moment();
      const { items, rest, stalenessMs } = outcome;
      const isStale = consistency === "stale";
      const call: Call = { kind: isStale ? "staleGet" : "get" };
      const staleness = isStale ? { stalenessMs: stalenessMs ?? 0 } : {};
      const found = new Set<string>();
      for (const { key: bytes, stored } of items) {
        const key = this.#name(keyspace, bytes);
        found.add(key);
        if (keysOnly) continue;
        this.#add(called, returned, { key, call, answer: { ...responseOfStored(stored), ...staleness } });
      }
      const exchange = { call, answer: { kind: "absent", ...staleness } } as const;
      const covered = coveredRange(range, reverse, rest);
      this.#rangeOperations.push({ called, returned, keyspace, range: covered, except: found, exchange });
    };
  }

  /** Records a range delete. Regardless of its response, each key in the range may be deleted at any later time. */
  rangeDelete({ keyspace, range }: RangeDeleteIntent): void {
    const exchange = { call: { kind: "delete" } } as const;
    this.#rangeOperations.push({ called: this.#moment(), keyspace, range, except: new Set(), exchange });
  }

  admin({ operation, parameters }: AdminRequest): void {
    if (operation === "keyspaces.delete") this.#removed.add(String(parameters["name"]));
  }

  /** Returns the history for the checker, partitioned into independent registers. */
  joined(): Pick<History, "registers" | "of"> {
    const operations = [...this.#operations];
    const add = (called: Moment, returned: Moment | undefined, exchange: Exchange): void => {
      operations.push(this.#operation(operations.length, called, returned, exchange));
    };
    for (const { called, program, inDoubt } of this.#writes) {
      if (inDoubt > 0) for (const exchange of exchangesInDoubt(program)) add(called, undefined, exchange);
    }
    for (const { called, returned, keyspace, range, except, exchange } of this.#rangeOperations) {
      for (const [key, known] of this.#keys) {
        const isIn = known.keyspace === keyspace && inRange(known.key, range.start, range.end);
        if (isIn && !except.has(key)) add(called, returned, { ...exchange, key });
      }
    }
    const known = operations.filter(({ key }) => !this.#isRemoved(key));
    const registers = joinedByKeys(withDistinctValues(known));
    return { registers: [...registers.keys()], of: (register) => registers.get(register) ?? [] };
  }

  #isRemoved(key: string): boolean {
    const keyspace = this.#keys.get(key)?.keyspace;
    return keyspace !== undefined && this.#removed.has(keyspace);
  }

  #writeOf({ keyspace, program, id }: { keyspace: string; program: Txn; id?: string | undefined }): Write {
    const keyOf = (key: Uint8Array): string => this.#name(keyspace, key);
    const [first] = txnKeys(program);
    const name = id === undefined || first === undefined ? undefined : `${id} ${keyOf(first)}`;
    const known = name === undefined ? undefined : this.#writesById.get(name);
    if (known !== undefined) return known;
    const { guards, steps, otherwise, isSeries = false } = program;
    const [guard] = guards;
    const isKnown = guards.length === 1 && guard?.kind === "revision";
    const write: Write = {
      called: this.#moment(),
      program: {
        ...(isKnown ? { guard: { key: keyOf(guard.key), revision: guard.revision } } : {}),
        steps: steps.map((step) => namedOp(step, keyOf)),
        otherwise: otherwise.map((step) => namedOp(step, keyOf)),
        isSeries,
      },
      inDoubt: 0,
    };
    this.#writes.add(write);
    if (name !== undefined) this.#writesById.set(name, write);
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

/** Groups operations into registers by union-find: the keys of a transaction share a register. */
function joinedByKeys(operations: readonly Operation[]): ReadonlyMap<string, readonly Operation[]> {
  const parents = new Map<string, string>();
  const rootOf = (key: string): string => {
    let root = key;
    for (let up = parents.get(root); up !== undefined; up = parents.get(root)) root = up;
    return root;
  };
  for (const { key, call } of operations) {
    if (call.kind !== "transaction") continue;
    for (const other of [...call.parts, ...(call.guard === undefined ? [] : [call.guard])]) {
      const [a, b] = [rootOf(key), rootOf(other.key)];
      if (a !== b) parents.set(b, a);
    }
  }
  const registers = new Map<string, Operation[]>();
  for (const operation of operations) entryOf(registers, rootOf(operation.key), () => []).push(operation);
  return registers;
}
