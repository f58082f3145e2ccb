import { seededRandom } from "#runtime";
import type { KeyResponse } from "../history.ts";
import type { StoreCall, StoreCondition, StoreOperation, StoreOutcome, StoreTxnOp } from "./history.ts";

/** Returns an operation that is called at `calledMs` and returns at `returnedMs`. */
export function operationOf(
  calledMs: number,
  returnedMs: number,
  call: StoreCall,
  outcome: StoreOutcome,
): StoreOperation {
  const [called, returned] = [
    { ms: calledMs, order: 0 },
    { ms: returnedMs, order: 1 },
  ];
  return { id: calledMs, client: "c", call, called, returned, outcome };
}

/** The result of a read. Its revision is one that no write has, so it does not constrain the order. */
export function seen(value: string | undefined): KeyResponse {
  return value === undefined ? { kind: "absent" } : { kind: "found", value, revision: 1 };
}

/**
 * A committed transaction. Each operation is `a=1` (put), `a+1` (append), `a?1` (read of 1) or `a?` (read of
 * nothing).
 */
export function committed(
  calledMs: number,
  returnedMs: number,
  text: string,
  ...conditions: readonly StoreCondition[]
): StoreOperation {
  const parts = text.split(",").map((part): [StoreTxnOp, KeyResponse | undefined] => {
    const [key, value] = [part.slice(0, 1), part.slice(2)];
    if (part[1] === "=") return [{ kind: "put", key, value }, undefined];
    if (part[1] === "+") return [{ kind: "append", key, value: `${value} ` }, undefined];
    return [{ kind: "get", key }, seen(value === "" ? undefined : value)];
  });
  const call = { if: conditions, then: parts.map(([op]) => op), else: [] };
  const results = parts.map(([, result]) => result);
  return operationOf(calledMs, returnedMs, call, { kind: "applied", held: true, results });
}

export function withOutcome(kind: "unknown" | "notApplied", operation: StoreOperation): StoreOperation {
  return { ...operation, outcome: { kind } };
}

export const keys = ["a", "b", "c"] as const;

/** One transaction of a generated history. */
export interface Draw {
  readonly then: readonly { readonly key: string; readonly writes: boolean }[];
  /** How long before and after its instant the transaction is called and returns. */
  readonly before: number;
  readonly after: number;
  readonly fate: "applied" | "unknown" | "lost";
  /** The transaction reads the state of this many transactions ago. Anything but 0 may be an anomaly. */
  readonly lag: number;
}

/** Returns `count` random lists of transactions. */
export function draws(count: number, lengthMax: number, lagMax: number): Draw[][] {
  const random = seededRandom(count);
  const some = <T>(max: number, make: () => T): T[] => Array.from({ length: 1 + random.below(max) }, make);
  const draw = (): Draw => ({
    then: some(3, () => ({ key: keys[random.below(keys.length)] ?? "", writes: random.chance(0.5) })),
    before: random.below(26),
    after: random.below(26),
    fate: random.chance(0.7) ? "applied" : random.chance(0.5) ? "unknown" : "lost",
    lag: random.below(lagMax + 1),
  });
  return Array.from({ length: count }, () => some(lengthMax, draw));
}

/** Runs the transactions one after another on plain objects, and ends with a read of all keys. */
export function historyOf(all: readonly Draw[], write: "=" | "+"): StoreOperation[] {
  const states: Readonly<Record<string, string>>[] = [{}];
  const operations = all.map(({ then: ops, before, after, fate, lag }, i) => {
    const [view, next] = [{ ...states[Math.max(0, i - lag)] }, { ...states[i] }];
    const parts = ops.map(({ key, writes }, j) => {
      if (!writes) return `${key}?${view[key] ?? ""}`;
      const value = `${i}.${j}`;
      for (const state of [view, next]) state[key] = write === "=" ? value : `${state[key] ?? ""}${value} `;
      return `${key}${write}${value}`;
    });
    states.push(fate === "lost" ? { ...states[i] } : next);
    const operation = { ...committed(10 * i - before, 10 * i + after, parts.join()), id: i };
    return fate === "applied" ? operation : withOutcome("unknown", operation);
  });
  const endMs = 10 * all.length + 100;
  const last = keys.map((key) => `${key}?${states.at(-1)?.[key] ?? ""}`);
  return [...operations, committed(endMs, endMs + 1, last.join())];
}
