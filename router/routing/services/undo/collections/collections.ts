/**
 * Finds the collections among the keys of a round, and plans each key by its role (R99).
 * @module
 */

import { containsRange, type StoredValue, type TxnOp } from "#proto";
import type { Procedure } from "../../../core/procedure.ts";
import { hasKey } from "../../../core/routes/key-ranges.ts";
import type { KeyRange } from "../../../core/routes/route-map.ts";
import { type KeyChanges, type KeyPlan, skipped } from "../key-plan.ts";
import { inBatches } from "../writes.ts";
import { Collection, type KeyReader } from "./collection.ts";
import { isEntry, keyOf, parseDefinition, parseKey, rangeOf } from "./format.ts";

export interface CollectionAccess extends KeyReader {
  /** The selected keys. */
  readonly range: KeyRange;
  mayRead(key: Uint8Array): boolean;
  mayWrite(range: KeyRange): boolean;
  /** Writes one key. Undefined in a dry run. */
  readonly write: ((op: TxnOp) => Procedure) | undefined;
}

/** Lists and entries are `derived`: they follow their records, and are never reverted on their own terms. */
export type Role = "plain" | "definition" | "record" | "derived";

interface Opened {
  /** Undefined if the undo may not write all that the collection needs. */
  readonly collection: Collection | undefined;
  /** This undo has brought back the deleted definition, or would. */
  readonly isRestored: boolean;
}

export class Collections {
  readonly #access: CollectionAccess;
  readonly #opened = new Map<string, Opened>();

  constructor(access: CollectionAccess) {
    this.#access = access;
  }

  /**
   * Reads the definitions that the keys may belong to. One that a selected change has deleted is restored at
   * once, because every other write requires it.
   */
  *open(keys: readonly KeyChanges[]): Procedure {
    const names = [...new Set(keys.flatMap(({ key }) => parseKey(key)?.name ?? []))];
    const found = yield* inBatches(names, (name) => this.#open(name));
    for (const [i, name] of names.entries()) {
      const opened = found[i];
      if (opened !== undefined) this.#opened.set(name, opened);
    }
  }

  roleOf(key: Uint8Array): Role {
    const parsed = parseKey(key);
    if (parsed === undefined || !this.#opened.has(parsed.name)) return "plain";
    if (parsed.part === "definition") return "definition";
    return parsed.part === "records/" ? "record" : "derived";
  }

  /** The plan of a definition or a record. `prepare` completes a record's. */
  planOf(changes: KeyChanges): KeyPlan | undefined {
    const { name = "", part } = parseKey(changes.key) ?? {};
    const { range } = this.#access;
    // A selection of all records implies their lists and entries.
    const scope = containsRange(range, rangeOf(name, "records/")) ? [range, rangeOf(name)] : [range];
    const plan = changes.plan(() => false, scope);
    if (plan === undefined) return undefined;
    const opened = this.#opened.get(name);
    if (part === "definition") {
      const isRestored = opened?.isRestored === true || changes.isWrittenByUndo;
      const result = isRestored ? "restored" : plan.op === undefined ? plan.result : "index";
      return { key: plan.key, value: undefined, result, reverts: [], keeps: [] };
    }
    if (plan.op === undefined) return plan;
    if (opened?.collection !== undefined) return { ...plan, origin: changes.origin };
    return { ...skipped(plan, "outside"), reverts: [], keeps: [...plan.keeps, ...plan.reverts] };
  }

  /** The plan of a list or an entry that may disagree with its record. It has no write before `prepare`. */
  correctionOf({ key, bypass, isBypassed, correction }: KeyChanges): KeyPlan | undefined {
    const { name = "", part, rest = "" } = parseKey(key) ?? {};
    const plan = { key, value: undefined, result: "unchanged", reverts: [], keeps: [] } as const;
    if (correction !== undefined) return { ...plan, result: correction };
    if (!isBypassed || (part === "index/" && !isEntry(rest))) return undefined;
    if (this.#opened.get(name)?.collection === undefined) return skipped(plan, "outside");
    return { ...plan, origin: { before: bypass?.before } };
  }

  /** Reads what else a plan depends on. */
  *prepare(plan: KeyPlan): Procedure<KeyPlan> {
    const { name = "", part, rest = "" } = parseKey(plan.key) ?? {};
    const collection = this.#opened.get(name)?.collection;
    if (plan.origin === undefined || plan.result === "partial" || collection === undefined) return plan;
    if (part === "records/") return yield* collection.planRecord(rest, plan);
    return yield* part === "lists/" ? collection.planList(rest, plan) : collection.planEntry(rest, plan);
  }

  /** @returns undefined if the caller can see no such collection, so that its keys are plain ones */
  *#open(name: string): Procedure<Opened | undefined> {
    const access = this.#access;
    const key = keyOf(name, "definition");
    // The results would show what the definition holds. The caller could write its keys as plain ones anyway.
    if (!access.mayRead(key)) return undefined;
    const mayWrite = access.mayWrite(rangeOf(name));
    let stored = yield* access.get(key);
    let isRestored = false;
    if (stored === undefined) {
      const deletion = (yield* access.changes(key))?.deletion;
      if (deletion === undefined || parseDefinition(deletion.before) === undefined) return undefined;
      if (!mayWrite || !hasKey(access.range, key)) return { collection: undefined, isRestored };
      stored = yield* this.#restore(key, deletion.before, deletion.micros);
      isRestored = access.write === undefined || (yield* access.changes(key))?.isWrittenByUndo === true;
    }
    const indexes = parseDefinition(stored);
    if (stored === undefined || indexes === undefined) return undefined;
    if (!mayWrite) return { collection: undefined, isRestored };
    const history = yield* access.versions(key, 0);
    const versions = history.areAll ? history.versions : undefined;
    return { collection: new Collection(name, { indexes, stored, versions }, access), isRestored };
  }

  /** @returns the definition afterwards, which is a writer's if that was faster */
  *#restore(key: Uint8Array, row: StoredValue, deletedMicros: number): Procedure<StoredValue | undefined> {
    const { write } = this.#access;
    if (write === undefined) return row;
    const { value, contentType } = row;
    yield* write({ kind: "put", key, value, contentType, condition: { latestChangeMicros: deletedMicros } });
    return yield* this.#access.get(key);
  }
}
