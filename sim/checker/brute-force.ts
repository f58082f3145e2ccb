import { conditionHolds, type HistoryCondition, type Operation } from "./history.ts";

/** A version of the register in a candidate order. A later observation of it may fix its `revision`. */
interface Version {
  readonly value: string | undefined;
  revision: number | undefined;
}

/**
 * Reference checker that applies the definition of linearizability directly. It tries every subset of the
 * writes of unknown outcome, in every order that respects real time, until one explains all responses. Use it
 * for tiny histories only.
 */
export function isLinearizableByBruteForce(history: readonly Operation[]): boolean {
  const sure = history.filter((o) => o.response !== undefined && o.response.kind !== "unknown");
  const unsure = history.filter((o) => o.response?.kind === "unknown" && o.call.kind !== "get");
  for (let set = 0; set < 2 ** unsure.length; set++) {
    const chosen = [...sure, ...unsure.filter((_, i) => (set >> i) % 2 === 1)];
    if (someOrder(chosen, [])) return true;
  }
  return false;
}

function someOrder(left: readonly Operation[], order: readonly Operation[]): boolean {
  if (left.length === 0) return explains(order);
  return left.some((next) => {
    const isFirst = left.every((other) => other === next || !precedes(other, next));
    return (
      isFirst &&
      someOrder(
        left.filter((o) => o !== next),
        [...order, next],
      )
    );
  });
}

function precedes(a: Operation, b: Operation): boolean {
  if (a.response?.kind === "unknown" || a.returned === undefined) return false;
  const difference = a.returned.ms - b.called.ms || a.returned.order - b.called.order;
  return difference < 0;
}

/** Replays an order. An unreported revision is fixed by the first operation that depends on it. */
function explains(order: readonly Operation[]): boolean {
  let now: Version = { value: undefined, revision: 0 };
  const assigned: Version[] = [];
  for (const { call, response } of order) {
    if (response === undefined) return false;
    const isPresent = now.value !== undefined;
    switch (response.kind) {
      case "found":
        if (!isPresent || now.value !== response.value || !settle(now, response.revision)) return false;
        break;
      case "absent":
        if (isPresent) return false;
        break;
      case "conditionFailed": {
        if (!settle(now, response.revision)) return false;
        const condition = call.kind === "put" || call.kind === "delete" ? call.condition : undefined;
        if (conditionHolds(condition, response.revision)) return false;
        break;
      }
      default: {
        if (call.kind !== "put" && call.kind !== "delete") return false;
        if (!couldHold(call.condition, now)) return false;
        if (response.kind === "deleted" && response.deleted !== isPresent) return false;
        const revision =
          response.kind === "put" || response.kind === "deleted" ? response.revision : undefined;
        const written: Version = { value: call.kind === "put" ? call.value : undefined, revision };
        assigned.push(written);
        // An absent key reports revision 0, regardless of the revision of its deletion.
        now = call.kind === "put" ? written : { value: undefined, revision: 0 };
      }
    }
  }
  const known = assigned.flatMap((version) => version.revision ?? []);
  return known.every((revision, i) => i === 0 || revision > (known[i - 1] ?? 0));
}

function settle(version: Version, revision: number): boolean {
  version.revision ??= revision;
  return version.revision === revision;
}

function couldHold(condition: HistoryCondition | undefined, now: Version): boolean {
  if (now.revision !== undefined) return conditionHolds(condition, now.revision);
  if (condition?.noneMatch === "any") return false;
  if (condition?.match === undefined || condition.match === "any") return true;
  const [revision] = condition.match;
  return revision !== undefined && settle(now, revision);
}
