/**
 * The seeded history of a store, from which the drill knows every row that the store has acknowledged.
 * @module
 */
import { createHash } from "node:crypto";
import { type Random, seededRandom } from "#runtime";
import type { Family } from "#storage";

export interface Change {
  readonly family: Family;
  /** In Latin-1. */
  readonly key: string;
  /** Undefined deletes the row. */
  readonly value: Buffer | undefined;
}

/** `settle` makes RocksDB sync the rows of the journal, which no replay then restores. */
export type Step =
  | { readonly kind: "write" | "ingest"; readonly changes: readonly Change[] }
  | { readonly kind: "settle" | "flush" | "compact" | "restart" };

type Kind = Step["kind"];

const anyKinds: readonly Kind[] = [
  "write",
  "write",
  "write",
  "ingest",
  "settle",
  "flush",
  "compact",
  "restart",
];
/** Histories end in turn with rows only in the journal, in RocksDB's WAL, and in a table of each origin. */
const endings: readonly (readonly Kind[])[] = [
  ["write", "flush", "write", "settle", "write"],
  ["ingest", "flush", "ingest"],
  ["write", "settle", "restart", "write", "settle"],
  ["write", "flush", "write", "write", "write"],
  [],
];
/** RocksDB stores values of 2 KiB and more in blob files. */
const valueBytes = [10, 200, 200, 900, 3_000];
const logEntryTag = 2;

export function historyOf(seed: number): readonly Step[] {
  const random = seededRandom(`history/${seed}`);
  const middle = Array.from({ length: 4 + random.below(8) }, () => pick(random, anyKinds));
  const kinds: Kind[] = ["write", "flush", ...middle, ...(endings[seed % endings.length] ?? [])];
  return kinds.map((kind, at) => {
    if (kind === "write") return { kind, changes: writeOf(random, at) };
    if (kind !== "ingest") return { kind };
    return { kind, changes: Array.from({ length: 40 }, (_, row) => put(random, "data", `i/${at}/${row}`)) };
  });
}

/** The rows of a family after a history. */
export function rowsAfter(history: readonly Step[], family: Family): ReadonlyMap<string, Buffer> {
  const rows = new Map<string, Buffer>();
  for (const change of history.flatMap((step) => ("changes" in step ? step.changes : []))) {
    if (change.family !== family) continue;
    if (change.value === undefined) rows.delete(change.key);
    else rows.set(change.key, change.value);
  }
  return rows;
}

export function pick<T>(random: Random, choices: readonly T[]): T {
  return choices[random.below(choices.length)] as T;
}

/** Changes user rows, appends to a Raft log, and overwrites a vote. */
function writeOf(random: Random, step: number): Change[] {
  const rows = Array.from({ length: 20 + random.below(100) }, (): Change => {
    const key = `k/${random.below(300)}`;
    return random.chance(0.15) ? { family: "data", key, value: undefined } : put(random, "data", key);
  });
  const entry = Buffer.alloc(17);
  entry.writeBigUInt64BE(7n);
  entry.writeUInt8(logEntryTag, 8);
  entry.writeBigUInt64BE(BigInt(step + 1), 9);
  return [...rows, put(random, "raft", entry.toString("latin1")), put(random, "meta", "vote")];
}

function put(random: Random, family: Family, key: string): Change {
  const hash = createHash("shake128", { outputLength: pick(random, valueBytes) });
  return { family, key, value: hash.update(random.hex(8)).digest() };
}
