import { latin1Of, type TxnCompare, type TxnOp } from "#proto";
import { authorise, checkKey, type Permissions, permissionsWithin } from "#router/http";
import { all, type Procedure, type TxnOutcome, wait } from "#router/routing";
import type { OpResult } from "../command.ts";
import { type Databases, keyspaceOf } from "../databases.ts";
import { errorOf, rejectionOf } from "../errors.ts";
import { ReplyError } from "../reply.ts";
import { abortedBy, bytesOfText, type ReadKey, scriptLimits, valuesTooLargeText } from "./batch.ts";

/** Limits the values that arrive before their total size is checked. */
const readsAtOnceMax = 16;

export interface Access {
  readonly databases: Databases;
  readonly database: number;
  readonly permissions: Permissions;
}

/** A key before it is read. */
type CheckedKey = Omit<ReadKey, "stored">;

/** The keys that scripts run on, and the conditions under which those are still current. */
export class View {
  readonly keys: ReadKey[] = [];
  /** One for each key that the token may read, unless this is a snapshot. */
  readonly conditions: TxnCompare[] = [];
  valueBytes = 0;
  /** The latest of the shards' clocks at the marks. */
  readMicros = 0;
  /** The keys were read by one transaction, without marks. Such a view allows no write. */
  readonly isSnapshot: boolean;
  readonly #access: Access;

  constructor(access: Access, isSnapshot = false) {
    this.#access = access;
    this.isSnapshot = isSnapshot;
  }

  /** Whether all keys had their values at one instant. */
  get isConsistent(): boolean {
    return this.isSnapshot || this.conditions.length <= 1;
  }

  /**
   * Reads keys, and marks them as `WATCH` does. A snapshot is read once.
   * @returns the error reply if that has failed
   */
  *read(names: readonly string[]): Procedure<ReplyError | undefined> {
    const readable: CheckedKey[] = [];
    for (const name of names) {
      const checked = this.#check(name);
      if (checked.denials.read === undefined) readable.push(checked);
      else this.#add(checked, { kind: "absent" });
    }
    if (this.isSnapshot) return yield* this.#readSnapshot(readable);
    for (let at = 0; at < readable.length; at += readsAtOnceMax) {
      const some = readable.slice(at, at + readsAtOnceMax);
      const results = yield* all(some.map(({ key }) => this.#readMarked(key)));
      for (const [i, checked] of some.entries()) {
        const failure = this.#take(checked, results[i] ?? []);
        if (failure !== undefined) return failure;
      }
    }
    return undefined;
  }

  /**
   * Adds a key.
   * @param results - of its `markedRead`
   * @returns the error reply if that has failed
   */
  take(name: string, results: readonly OpResult[]): ReplyError | undefined {
    return this.#take(this.#check(name), results);
  }

  #take(checked: CheckedKey, [mark, get]: readonly OpResult[]): ReplyError | undefined {
    if (mark?.kind !== "touched") return failureOf(mark);
    if (get?.kind !== "found" && get?.kind !== "absent") return failureOf(get);
    this.conditions.push({ kind: "unmodified", key: bytesOfText(checked.key), revision: mark.revision });
    this.readMicros = Math.max(this.readMicros, mark.revision);
    this.#add(checked, get);
    return this.valueBytes > scriptLimits.valueBytesMax ? valuesTooLarge() : undefined;
  }

  #readMarked(name: string): Procedure<OpResult[]> {
    const { databases, database } = this.#access;
    const ops = markedRead(name);
    const results: OpResult[] = [];
    let open = ops.length;
    return wait((done) =>
      databases.perform(database, { ops }, (result, index) => {
        results[index] = result;
        open -= 1;
        if (open === 0) done(results);
      }),
    );
  }

  *#readSnapshot(keys: readonly CheckedKey[]): Procedure<ReplyError | undefined> {
    const { databases, database } = this.#access;
    const gets = keys.map(({ key }): TxnOp => ({ kind: "get", key: bytesOfText(key) }));
    const outcome = yield* wait<TxnOutcome>((done) =>
      databases.transact({ database, attribution: undefined }, { if: [], then: gets }, done),
    );
    if (outcome.kind !== "applied") return failureOf(outcome.kind === "failed" ? outcome : outcome.rejection);
    for (const [i, checked] of keys.entries()) this.#add(checked, outcome.results[i]);
    return undefined;
  }

  #add({ key, denials }: CheckedKey, result: OpResult | undefined): void {
    const found = result?.kind === "found" ? result.stored : undefined;
    const stored = found && {
      value: latin1Of(found.value),
      contentType: found.contentType,
      expiresMs: found.expiresMs,
    };
    this.valueBytes += stored?.value.length ?? 0;
    this.keys.push({ key, stored, denials });
  }

  #check(key: string): CheckedKey {
    return { key, denials: { read: this.#denialOf(key, "read"), write: this.#denialOf(key, "write") } };
  }

  #denialOf(name: string, wanted: "read" | "write"): string | undefined {
    const { permissions, database } = this.#access;
    const key = bytesOfText(name);
    try {
      checkKey(key);
      authorise(permissionsWithin(permissions, keyspaceOf(database)), wanted, key);
      return undefined;
    } catch (error) {
      return rejectionOf(error).message;
    }
  }
}

export function markedRead(name: string): TxnOp[] {
  const key = bytesOfText(name);
  return [
    { kind: "mark", key },
    { kind: "get", key },
  ];
}

/** Even if the outcome of a mark is unknown, the script has not run. */
function failureOf(result: OpResult | undefined): ReplyError {
  return result?.kind === "failed" ? errorOf({ ...result, outcome: "not_applied" }) : valuesTooLarge();
}

function valuesTooLarge(): ReplyError {
  return new ReplyError(abortedBy(valuesTooLargeText).error);
}
