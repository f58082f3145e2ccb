import {
  equalBytes,
  type Guard,
  latin1Of,
  type Program,
  programStepsMax,
  type Step,
  type StepResult,
} from "#proto";
import { Problem } from "#router/http";
import { contentTypeOf, type Entry } from "./entry.ts";

interface Keyed {
  readonly key: Uint8Array;
}
interface Value {
  readonly value: Uint8Array;
  readonly flags: bigint;
}

/** Consul's verbs but those for sessions. */
export type Operation = Keyed &
  (
    | ({ readonly verb: "set" } & Value)
    | ({ readonly verb: "cas"; readonly index: number } & Value)
    | { readonly verb: "get" | "get-or-empty" | "get-tree" | "check-not-exists" | "delete" | "delete-tree" }
    | { readonly verb: "check-index" | "delete-cas"; readonly index: number }
  );

/** What an operation gives back; those that delete give nothing. */
export interface Result {
  readonly entry: Entry;
  readonly withValue: boolean;
}

export interface Refusal {
  /** Place of the operation. */
  readonly at: number;
  readonly why: string;
}

/** An entry as the transaction has it by now. */
type Drafted = Omit<Entry, "createIndex" | "modifyIndex"> & {
  /** Undefined: this transaction makes it. */
  readonly createIndex: number | undefined;
  /** Undefined: this transaction has changed it. */
  readonly modifyIndex: number | undefined;
  /** The step that wrote it last. */
  readonly step?: number;
};

/**
 * A transaction worked out on what there was when it was read. `program` does it where all that was decided upon is still so.
 */
export class Draft {
  readonly refusals: Refusal[] = [];
  /** By `latin1Of` their keys, as are the others here. */
  readonly #entries: Map<string, Drafted>;
  readonly #guards = new Map<string, Guard>();
  readonly #changed = new Set<string>();
  readonly #steps: Step[] = [];
  readonly #results: { readonly entry: Drafted; readonly withValue: boolean }[] = [];

  constructor(present: readonly Entry[]) {
    this.#entries = new Map(present.map((entry) => [latin1Of(entry.key), entry]));
  }

  add(operation: Operation, at: number): void {
    const why = this.#carryOut(operation);
    if (why !== undefined) this.refusals.push({ at, why });
  }

  /** @throws Problem request_too_large */
  program(): Program {
    const guards = [...this.#guards.values()];
    if (guards.length + this.#steps.length <= programStepsMax)
      return { guards, steps: this.#steps, otherwise: [] };
    throw new Problem(
      "request_too_large",
      `a transaction may read and write at most ${programStepsMax} keys`,
    );
  }

  /** @param results - of the program's steps */
  results(results: readonly StepResult[]): readonly Result[] {
    return this.#results.map(({ entry, withValue }) => {
      const result = entry.step === undefined ? undefined : results[entry.step];
      const modifyIndex = entry.modifyIndex ?? (result?.kind === "put" ? result.revision : 0);
      return {
        entry: { ...entry, modifyIndex, createIndex: entry.createIndex ?? modifyIndex },
        withValue,
      };
    });
  }

  /** @returns why it cannot be done */
  #carryOut(operation: Operation): string | undefined {
    const { verb, key } = operation;
    const name = JSON.stringify(Buffer.from(key).toString());
    switch (verb) {
      case "set":
        return this.#put(operation);
      case "cas":
        if (!this.#isAt(key, operation.index)) return `failed to set key ${name}, index is stale`;
        return this.#put(operation);
      case "get":
        return this.#tell(this.#decideOn(key), true) ? undefined : `key ${name} doesn't exist`;
      case "get-or-empty":
        this.#tell(this.#decideOn(key) ?? { ...nothing, key }, true);
        return undefined;
      case "get-tree":
        for (const entry of this.#tree(key)) this.#tell(this.#decideOn(entry.key), true);
        return undefined;
      case "check-index":
        if (operation.index === 0 || !this.#isAt(key, operation.index))
          return `key ${name} is not at index ${operation.index}`;
        this.#tell(this.#decideOn(key), false);
        return undefined;
      case "check-not-exists":
        return this.#decideOn(key) === undefined ? undefined : `key ${name} exists`;
      case "delete-cas":
        if (this.#decideOn(key) === undefined) return undefined;
        if (!this.#isAt(key, operation.index)) return `failed to delete key ${name}, index is stale`;
        return this.#delete(key);
      case "delete-tree":
        for (const entry of this.#tree(key)) this.#delete(entry.key);
        return undefined;
      default:
        return this.#delete(key);
    }
  }

  /** What there is of a key; the transaction holds only where that is still so. */
  #decideOn(key: Uint8Array): Drafted | undefined {
    const name = latin1Of(key);
    const entry = this.#entries.get(name);
    if (!this.#changed.has(name))
      this.#guards.set(name, { kind: "revision", key, revision: entry?.modifyIndex ?? 0 });
    return entry;
  }

  /** @param index - 0: absent */
  #isAt(key: Uint8Array, index: number): boolean {
    const entry = this.#decideOn(key);
    return entry === undefined ? index === 0 : entry.modifyIndex === index;
  }

  #tree(prefix: Uint8Array): readonly Drafted[] {
    const start = latin1Of(prefix);
    const names = [...this.#entries.keys()].filter((name) => name.startsWith(start)).sort();
    return names.flatMap((name) => this.#entries.get(name) ?? []);
  }

  #put({ key, value, flags }: Keyed & Value): undefined {
    const name = latin1Of(key);
    const present = this.#entries.get(name);
    // As in Consul, a write that changes nothing keeps the index and wakes no blocking query.
    if (present?.flags === flags && present.hasTtl !== true && equalBytes(present.value, value)) {
      this.#tell(this.#decideOn(key), false);
      return;
    }
    const createIndex = present?.createIndex;
    const contentType = contentTypeOf({ flags, ...(createIndex === undefined ? {} : { createIndex }) });
    const step = this.#steps.push({ kind: "put", key, value, contentType }) - 1;
    const entry = { key, value, flags, createIndex, modifyIndex: undefined, step };
    this.#entries.set(name, entry);
    this.#changed.add(name);
    this.#tell(entry, false);
  }

  #delete(key: Uint8Array): undefined {
    this.#steps.push({ kind: "delete", key });
    this.#entries.delete(latin1Of(key));
    this.#changed.add(latin1Of(key));
  }

  /** @returns false: there is nothing to tell */
  #tell(entry: Drafted | undefined, withValue: boolean): boolean {
    if (entry !== undefined) this.#results.push({ entry, withValue });
    return entry !== undefined;
  }
}

const nothing = { value: new Uint8Array(), flags: 0n, createIndex: 0, modifyIndex: 0 };
