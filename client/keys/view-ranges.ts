/**
 * Keeps `deleteRange` and `undo` from reaching keys that a prefix covers only by accident (R66, ADR 133): an
 * empty prefix covers other views, and `tuple("kills")` is `skills!`, the prefix of the collection `skills`.
 * @module
 */
import { badParameter, throwAfterPart } from "../base/errors.ts";
import type { Call, Key, Keys, Labelled, Purge, Range } from "../base/types.ts";
import { Deadline } from "../requests/deadline.ts";
import type { Space } from "../requests/space.ts";
import { OutsideWrites } from "../transactions/outside-writes.ts";
import { boundsOf, intersection, isEmpty } from "../values/bounds.ts";
import { textOf } from "../values/bytes.ts";
import type { Deleted } from "./range-delete.ts";
import { type Undone, type UndoOptions, undo } from "./undo.ts";

type Selectors = { readonly [Name in "key" | "prefix" | "start" | "end"]?: Key };

/** The ranges under `NAME!` in which a collection has no key (`collections/layout.ts`). */
const besideCollection = [
  { end: "definition" },
  { start: "definition\0", end: "index/" },
  { start: "index0", end: "lists/" },
  { start: "lists0", end: "records/" },
  { start: "records0" },
];

/**
 * Checks a range of a view that `at("")` has returned.
 * @throws KvorumError `bad_parameter` if the range is open at an end, which only the prefix would close
 */
export function checkClosed(method: string, { key, prefix, start, end }: Selectors): void {
  if (key !== undefined || prefix?.length || (start?.length && end?.length)) return;
  throw badParameter(
    `${method}: the view's prefix is empty, so this range would reach the keys of other views; give at() ` +
      "a prefix, or make the call on the client or view whose keys you mean",
  );
}

/**
 * Deletes a range of a view, but keeps a collection that has the same prefix as the view.
 * @param keys - the keys of the view
 * @throws KvorumError `bad_parameter` if the range's own prefix is that of a collection and of other keys
 */
export async function deleteInView(
  { caller, scope }: Space,
  keys: Keys<Uint8Array>,
  range: Range & Selectors,
  { purge = false, ...options }: Call & Purge & Labelled,
): Promise<Deleted> {
  OutsideWrites.check(caller);
  const deadline = new Deadline(caller, options);
  const call = (): Call => (options.timeout === undefined ? options : deadline.call());
  const prefix = textOf(range.prefix ?? "");
  const mayBeShared = !("key" in range) && (scope + prefix).endsWith("!");
  const isShared = mayBeShared && (await isCollection(keys.at(prefix), call()));
  if (isShared && prefix !== "") await checkOnlyCollection(keys.at(prefix), prefix, call);
  if (!isShared || prefix !== "") return await keys.deleteRange(range, { ...call(), purge });

  // An undo needs one action for all parts.
  const { action = `delete-${caller.seams.hex(6)}` } = options;
  let total: Deleted | undefined;
  for (const part of partsBesideCollection(range)) {
    const deleted = total?.deleted ?? 0;
    try {
      const result = await keys.deleteRange(part, { ...call(), purge, action });
      total = { ...total, ...result, deleted: deleted + result.deleted };
    } catch (error) {
      if (total === undefined) throw error;
      throwAfterPart(error, `deleteRange: deleted at least ${deleted} keys under the action ${action}`);
    }
  }
  return total ?? { deleted: 0 };
}

/**
 * Reverts changes in a view. One that has a collection's prefix needs an action or a narrower range.
 * @param keys - the keys of the view
 */
export async function undoInView(
  space: Space,
  keys: Keys<Uint8Array>,
  range: Range & Selectors,
  options: UndoOptions,
): Promise<Undone> {
  const { action, signal, timeout } = options;
  const isNarrow = action !== undefined || "key" in range || range.prefix?.length;
  if (!isNarrow && space.scope.endsWith("!") && (await isCollection(keys, { signal, timeout })))
    throw badParameter("undo: a collection has the same prefix as the view; select by action, key or prefix");
  return await undo(space, range, options);
}

/** Whether a collection is stored under exactly the prefix of `keys`. */
async function isCollection(keys: Keys<Uint8Array>, call: Call): Promise<boolean> {
  const definition = await keys.get("definition", call);
  try {
    const indexes: readonly object[] = JSON.parse(textOf(definition?.value ?? ""));
    return indexes.every((index) => "generation" in index);
  } catch {
    // The key is absent, or has another value than a list of indexes.
    return false;
  }
}

/** A collection is deleted by its prefix, so the call cannot show which keys it means if there are others. */
async function checkOnlyCollection(keys: Keys<Uint8Array>, prefix: string, call: () => Call): Promise<void> {
  for (const range of besideCollection) {
    const others = await keys.scan(range, { ...call(), limit: 1, keysOnly: true }).toArray();
    if (others.length === 0) continue;
    throw badParameter(
      `deleteRange: a collection and other keys have the prefix ${JSON.stringify(prefix)}; delete the other ` +
        "keys with at(prefix).deleteRange({ all: true }), or only the collection by its key definition and " +
        "its prefixes records/, lists/ and index/",
    );
  }
}

function partsBesideCollection(range: Range): Range[] {
  const parts = besideCollection.map((gap) => intersection(boundsOf(range), boundsOf(gap)));
  // `all` permits the empty start of the first part.
  return parts
    .filter((part) => !isEmpty(part))
    .map(({ start, end }) => ({ start, ...(end.length > 0 && { end }), all: true }));
}
