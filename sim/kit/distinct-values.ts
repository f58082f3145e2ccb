import { partsOf } from "../checker/effects.ts";
import { entryOf } from "../checker/entry-of.ts";
import type { Call, CallResponse, KeyCall, KeyResponse, Operation } from "../checker/history.ts";
import { isCount } from "../checker/values.ts";

/** What is known about the values of one key. */
class KeyValues {
  /** Whether the key is ever incremented. Its numeric values must then stay unchanged. */
  isCounter = false;
  /** Revisions that are known to belong to a write. */
  readonly assigned = new Set<number>();
  /** The contents that were read, by revision. */
  readonly seen = new Map<number, string>();
  /** Puts of unknown outcome, in call order. */
  readonly unresolved: { readonly call: KeyCall; readonly content: string }[] = [];
}

/**
 * Makes values unique by appending their revision. The checker identifies a write by its value, but users may
 * write the same value twice. A revision that no known write has is attributed to the first put of unknown
 * outcome with that value.
 */
export function withDistinctValues(operations: readonly Operation[]): readonly Operation[] {
  const keys = new Map<string, KeyValues>();
  for (const operation of [...operations].sort((a, b) => a.called.order - b.called.order)) {
    for (const { key, call, observed } of partsOf(operation, operation.response ?? { kind: "unknown" })) {
      const known = entryOf(keys, key, () => new KeyValues());
      if (call.kind === "increment") known.isCounter = true;
      if (observed?.kind === "found") known.seen.set(observed.revision, observed.value);
      if (observed?.kind === "put") known.assigned.add(observed.revision);
      if (call.kind === "put" && observed === undefined) known.unresolved.push({ call, content: call.value });
    }
  }
  const revisions = new Map<KeyCall, number>();
  for (const { assigned, seen, unresolved } of keys.values()) {
    for (const [revision, content] of [...seen].sort(([a], [b]) => a - b)) {
      if (assigned.has(revision)) continue;
      const writer = unresolved.find((put) => put.content === content && !revisions.has(put.call));
      if (writer !== undefined) revisions.set(writer.call, revision);
    }
  }
  const named = (key: string, content: string, revision: number | undefined): string =>
    isCount(content) && keys.get(key)?.isCounter === true
      ? content
      : `${content} at ${revision ?? "an unknown revision"}`;
  const callOf = <C extends Call>(key: string, call: C, observed: KeyResponse | undefined): C => {
    if (call.kind !== "put") return call;
    const revision = observed?.kind === "put" ? observed.revision : revisions.get(call);
    return { ...call, value: named(key, call.value, revision) };
  };
  const responseOf = <A extends CallResponse>(key: string, response: A): A =>
    response.kind === "found"
      ? { ...response, value: named(key, response.value, response.revision) }
      : response;

  return operations.map((operation) => {
    const { key, call, response } = operation;
    const observed = response === undefined ? {} : { response: responseOf(key, response) };
    return { ...operation, call: callOf(key, call, response as KeyResponse | undefined), ...observed };
  });
}
