import { Violation } from "../violation.ts";

/** A transaction that appends one unique word to several keys. */
export interface Append {
  readonly word: string;
  readonly keys: readonly string[];
  readonly isAfterRecovery: boolean;
  /** Absent while the outcome is unknown. */
  response?: { readonly isApplied: boolean; readonly atMs: number };
}

/**
 * After a recovery, no transaction is applied twice. One that can have no step in a lost log suffix is
 * applied to all its keys or to none, as its response said (R43, R57).
 * @param lists - the words of each key at the end
 * @param lossMsOf - when the earliest lost entry of a key's shards was applied; infinite if none is lost
 * @throws Violation
 */
export function checkRecoveredAppends(
  appends: readonly Append[],
  lists: ReadonlyMap<string, readonly string[]>,
  lossMsOf: (key: string) => number,
  count: (what: string) => void,
): void {
  const losses = new Map([...lists.keys()].map((key) => [key, lossMsOf(key)]));
  for (const { word, keys, response, isAfterRecovery } of appends) {
    const times = keys.map((key) => lists.get(key)?.filter((other) => other === word).length ?? 0);
    const fail = (why: string): never => {
      const found = keys.map((key, i) => `${times[i]} times in ${key}`).join(", ");
      throw new Violation("recovered transactions", `${word} ${why}: it is ${found} (R57)`);
    };
    if (times.some((one) => one > 1)) fail("was applied twice");
    const [isInAll, isInNone] = [!times.includes(0), !times.includes(1)];
    const lossMs = Math.min(...keys.map((key) => losses.get(key) ?? 0));
    const isExposed =
      !isAfterRecovery && lossMs < Number.POSITIVE_INFINITY && (response?.atMs ?? lossMs) >= lossMs;
    if (isExposed) {
      if (!isInAll && !isInNone) count("transactions that lost entries left in part");
      continue;
    }
    if (!isInAll && !isInNone) fail("is applied in part, although none of its steps was lost");
    if (response === undefined)
      count(`transactions in flight that a recovery ${isInAll ? "committed" : "aborted"}`);
    else if (response.isApplied !== isInAll) fail(response.isApplied ? "was acknowledged" : "was rejected");
  }
}
