/**
 * Finds the records at which a build would stop, and writes nothing.
 * @module
 */

import { KvorumError } from "../base/errors.ts";
import { getOrCreate } from "../base/maps.ts";
import type { Call } from "../base/types.ts";
import { valuesOf, wantedOf } from "./index-values.ts";
import { checkDeclared, type Declared, definitionKey, indexToBuild, isUnique, viewsOf } from "./layout.ts";
import type { BuildReport, Duplicate } from "./types.ts";

/** The distinct values that one pass over the records holds in memory. Further ones take further passes. */
const passValuesMax = 1_000_000;

export async function dryRun<T>(
  own: Declared<T>,
  name: string,
  options: Call,
  valuesMax: number = passValuesMax,
): Promise<BuildReport<unknown>> {
  const { root, records } = viewsOf(own);
  const stored = (await root.get(definitionKey, options))?.value ?? [];
  const index = indexToBuild(own, name, stored);
  const definition = [...stored.filter((one) => one.name !== name), index];
  for (const one of definition) if (one.state !== "dropped") checkDeclared(own, one);
  const duplicates: Duplicate<unknown>[] = [];
  for (let start = ""; ;) {
    const pass = new Pass(start, valuesMax);
    const invalid: KvorumError[] = [];
    let valid = 0;
    const onInvalid = (error: KvorumError): void => void invalid.push(error);
    for await (const { key, value } of records.scan({}, { ...options, onInvalid })) {
      try {
        wantedOf(own, definition, key, value);
      } catch (error) {
        if (!KvorumError.is(error, "invalid_value")) throw error;
        invalid.push(error);
        continue;
      }
      valid += 1;
      if (isUnique(index)) pass.add(key, valuesOf(own, name, value));
    }
    for (const duplicate of pass.duplicates.values()) duplicates.push(duplicate);
    if (pass.end === undefined) return { records: valid + invalid.length, duplicates, invalid };
    start = pass.end;
  }
}

/** Compares the values from `start` on. When it has too many, it leaves the upper half to the next pass. */
class Pass {
  readonly duplicates = new Map<string, { readonly value: unknown; readonly keys: string[] }>();
  /** The first tuple that is left to the next pass. */
  end: string | undefined;
  readonly #start: string;
  readonly #valuesMax: number;
  /** The first record with each tuple. */
  readonly #holders = new Map<string, string>();

  constructor(start: string, valuesMax: number) {
    this.#start = start;
    this.#valuesMax = valuesMax;
  }

  add(key: string, values: ReadonlyMap<string, unknown>): void {
    for (const [tuple, value] of values) {
      if (tuple < this.#start || (this.end !== undefined && tuple >= this.end)) continue;
      const holder = this.#holders.get(tuple);
      if (holder === undefined) {
        this.#holders.set(tuple, key);
        if (this.#holders.size > this.#valuesMax) this.#halve();
        continue;
      }
      getOrCreate(this.duplicates, tuple, () => ({ value, keys: [holder] })).keys.push(key);
    }
  }

  #halve(): void {
    const upper = [...this.#holders.keys()].sort().slice(Math.ceil(this.#valuesMax / 2));
    this.end = upper[0];
    for (const tuple of upper) {
      this.#holders.delete(tuple);
      this.duplicates.delete(tuple);
    }
  }
}
