/** The data of the operations benchmark, and the form of an operation. @module */
import type { FullStore } from "./stores.ts";

export interface Fixture {
  /** Returns one of the clients, which the number selects. */
  storeAt(number: number): FullStore;
  /** The stores hold this many prefixes of `keysPerPrefix` keys. */
  readonly prefixes: number;
  /** The number of watches in the rows that have any. */
  readonly watches: number;
  readonly value: Buffer;
}

export interface Call {
  readonly store: FullStore;
  /** A random number, which selects the keys. */
  readonly draw: number;
  /** No other call of the process has it. */
  readonly id: number;
  /** Runs the part of the call whose latency is measured. */
  timed<T>(work: () => Promise<T>): Promise<T>;
}

export interface Operation {
  /** @throws Error if the result is wrong */
  call(call: Call): Promise<unknown>;
  /** Makes the final checks, and closes what the operation opened. */
  end?(): Promise<unknown>;
}

/** Writes the data or opens the watches that an operation needs. */
export type Prepare = (fixture: Fixture) => Operation | Promise<Operation>;

export const keysPerPrefix = 20;

export function prefixAt(number: number): string {
  return `data/${String(number).padStart(5, "0")}/`;
}

export function keysOf(prefix: string, count: number = keysPerPrefix): readonly string[] {
  return Array.from({ length: count }, (_, at) => `${prefix}${String(at).padStart(2, "0")}`);
}

/** Runs `work` for the numbers below `count`, with `inFlight` at a time. */
export async function forEachNumber(
  count: number,
  inFlight: number,
  work: (number: number) => Promise<unknown>,
): Promise<void> {
  let next = 0;
  const worker = async (): Promise<void> => {
    while (next < count) await work(next++);
  };
  await Promise.all(Array.from({ length: inFlight }, worker));
}

/** etcd accepts 128 operations in a transaction. */
const prefixesPerBatch = 5;

export function preload(fixture: Fixture): Promise<void> {
  return forEachNumber(Math.ceil(fixture.prefixes / prefixesPerBatch), 4, (batch) => {
    const numbers = Array.from({ length: prefixesPerBatch }, (_, at) => batch * prefixesPerBatch + at);
    const keys = numbers.flatMap((number) => keysOf(prefixAt(number)));
    return fixture.storeAt(0).putAll(keys.map((key) => [key, fixture.value]));
  });
}
