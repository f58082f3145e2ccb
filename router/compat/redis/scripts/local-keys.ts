import {
  counterContentType,
  expiryAfter,
  hasLifetimeEnded,
  type Lifetime,
  latin1Of,
  type PutOp,
  type TouchOp,
  type TxnOp,
  type TxnOpFailure,
  type TxnOpResult,
  touchHolds,
} from "#proto";
import { invariant } from "#runtime";
import { integerIn } from "../numbers.ts";
import { bytesOfText, type KeyValue, type ReadKey } from "./batch.ts";

interface Entry {
  readonly current: KeyValue | undefined;
  /** What the commit must write. */
  readonly change: "none" | "absentDelete" | "lifetime" | "value";
  /** Of the commit's write. A TTL stays relative, because the clock of the shard's leader counts (R25). */
  readonly lifetime: Lifetime;
}

const endless: Lifetime = { kind: "endless" };
/** No reply of Redis contains a revision. */
const revision = 0;

/**
 * A private copy of the keys of a batch, for one job. It evaluates the operations of Redis commands as a
 * shard would, and reduces them to one write for each key.
 */
export class LocalKeys {
  readonly #read: ReadonlyMap<string, ReadKey>;
  readonly #nowMs: number;
  /** The keys as the job has found them. */
  readonly #before: ReadonlyMap<string, Entry>;
  readonly #entries: Map<string, Entry>;
  #valueBytes = 0;

  static of(keys: readonly ReadKey[], nowMs: number): LocalKeys {
    const entries = keys.map(({ key, stored }): [string, Entry] => [key, unchanged(stored)]);
    return new LocalKeys(new Map(keys.map((read) => [read.key, read])), nowMs, new Map(entries));
  }

  private constructor(read: ReadonlyMap<string, ReadKey>, nowMs: number, entries: Map<string, Entry>) {
    this.#read = read;
    this.#nowMs = nowMs;
    this.#before = entries;
    this.#entries = new Map(entries);
    for (const { current } of entries.values()) this.#valueBytes += current?.value.length ?? 0;
  }

  /** The keys for the next job, which writes only its own changes. */
  next(nowMs: number): LocalKeys {
    const entries = new Map(this.#entries);
    for (const [key, { current, change }] of entries)
      if (change !== "none") entries.set(key, unchanged(current));
    return new LocalKeys(this.#read, nowMs, entries);
  }

  /** The size of the changed values, before and after. Key history saves the former. */
  get changedBytes(): number {
    let bytes = 0;
    for (const [key, { current, change }] of this.#entries)
      if (change !== "none")
        bytes += (this.#before.get(key)?.current?.value.length ?? 0) + (current?.value.length ?? 0);
    return bytes;
  }

  get valueBytes(): number {
    return this.#valueBytes;
  }

  /** Undefined for a key that was not read. */
  denialsOf(key: string): ReadKey["denials"] | undefined {
    return this.#read.get(key)?.denials;
  }

  /** Undefined for an absent key. */
  valueBytesOf(key: Uint8Array): number | undefined {
    return this.#entries.get(latin1Of(key))?.current?.value.length;
  }

  /** @throws ReplyError if a counter's value is no safe integer */
  apply(op: TxnOp): TxnOpResult {
    const key = latin1Of(op.key);
    const entry = this.#entries.get(key);
    invariant(entry !== undefined, "a script uses only keys that were read (R127)");
    const outcome = this.#execute(op, key, entry);
    return typeof outcome === "string" ? { kind: "rejected", reason: outcome, revision } : outcome;
  }

  /** The operations that give the stored keys this state. */
  writes(): TxnOp[] {
    return [...this.#entries].flatMap(([name, { current, change, lifetime }]): TxnOp[] => {
      const key = bytesOfText(name);
      if (change === "none") return [];
      if (current === undefined) {
        const isNew = change === "value" && this.#before.get(name)?.current === undefined;
        // `WATCH` must notice a key that was created and deleted again (R74).
        const created: TxnOp[] = isNew ? [{ kind: "put", key, value: bytesOfText(""), contentType: "" }] : [];
        return [...created, { kind: "delete", key }];
      }
      if (change === "lifetime") return [{ kind: "touch", key, lifetime }];
      return [
        { kind: "put", key, value: bytesOfText(current.value), contentType: current.contentType, lifetime },
      ];
    });
  }

  #execute(op: TxnOp, key: string, entry: Entry): TxnOpResult | TxnOpFailure {
    const { current } = entry;
    switch (op.kind) {
      case "get":
        return current === undefined ? { kind: "absent" } : found(current);
      case "put":
        return this.#put(op, key, entry);
      case "delete":
        return this.#delete(key, entry);
      case "touch":
        return this.#touch(op, key, entry);
      case "increment":
        return this.#increment(op.by, key, entry);
      default: {
        invariant(op.kind === "append", "no Redis command that a script can call has another operation");
        const value = (current?.value ?? "") + latin1Of(op.value);
        if (value.length > op.valueBytesMax) return "value_too_large";
        this.#setValue(key, entry, value, current?.contentType ?? op.contentType);
        return { kind: "counted", value: value.length, revision };
      }
    }
  }

  #put(op: PutOp, key: string, entry: Entry): TxnOpResult | TxnOpFailure {
    const { current } = entry;
    const { condition, compare, contentType, lifetime = endless } = op;
    const forbidden = current === undefined ? condition?.match : condition?.noneMatch;
    if (forbidden !== undefined) return "precondition_failed";
    if (compare !== undefined && (current?.value === latin1Of(compare.value)) !== compare.equal)
      return "precondition_failed";
    if (hasLifetimeEnded(lifetime, this.#nowMs)) return this.#delete(key, entry);
    const value = latin1Of(op.value);
    if (lifetime.kind === "kept") this.#setValue(key, entry, value, contentType);
    else {
      const expiresMs = expiryAfter(lifetime, this.#nowMs);
      this.#set(key, entry, { current: { value, contentType, expiresMs }, change: "value", lifetime });
    }
    return { kind: "put", revision };
  }

  #delete(key: string, entry: Entry): TxnOpResult {
    const deleted = entry.current !== undefined;
    if (deleted) this.#set(key, entry, { current: undefined, change: "value", lifetime: endless });
    // Key history records it, so that an undo of an earlier delete skips the key (R78).
    else if (entry.change === "none") this.#set(key, entry, { ...entry, change: "absentDelete" });
    return { kind: "deleted", deleted, revision };
  }

  #touch(op: TouchOp, key: string, entry: Entry): TxnOpResult | TxnOpFailure {
    const { lifetime } = op;
    const { current } = entry;
    if (current === undefined) return "not_found";
    const expiresMs = expiryAfter(lifetime, this.#nowMs, current.expiresMs);
    if (!touchHolds(op, current.expiresMs, expiresMs)) return "precondition_failed";
    if (hasLifetimeEnded(lifetime, this.#nowMs)) return this.#delete(key, entry);
    const change = entry.change === "value" ? "value" : "lifetime";
    this.#set(key, entry, { current: { ...current, expiresMs }, change, lifetime });
    return { kind: "touched", revision };
  }

  #increment(by: number, key: string, entry: Entry): TxnOpResult | TxnOpFailure {
    const value = integerIn(bytesOfText(entry.current?.value ?? "0")) + by;
    if (!Number.isSafeInteger(value)) return "out_of_range";
    this.#setValue(key, entry, String(value), counterContentType(entry.current?.contentType));
    return { kind: "counted", value, revision };
  }

  /** Keeps the key's lifetime. */
  #setValue(key: string, entry: Entry, value: string, contentType: string): void {
    const current = { value, contentType, expiresMs: entry.current?.expiresMs };
    this.#set(key, entry, { current, change: "value", lifetime: entry.lifetime });
  }

  #set(key: string, before: Entry, after: Entry): void {
    this.#valueBytes += (after.current?.value.length ?? 0) - (before.current?.value.length ?? 0);
    this.#entries.set(key, after);
  }
}

function unchanged(current: KeyValue | undefined): Entry {
  return { current, change: "none", lifetime: { kind: "kept" } };
}

function found({ value, contentType, expiresMs }: KeyValue): TxnOpResult {
  const stored = { revision, contentType, value: bytesOfText(value) };
  return { kind: "found", stored: expiresMs === undefined ? stored : { ...stored, expiresMs } };
}
