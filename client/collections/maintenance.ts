/**
 * Builds, drops and checks the indexes of a live collection (R91).
 * @module
 */
import { KvorumError, restated, throwAfterPart } from "../base/errors.ts";
import { invariant } from "../base/invariant.ts";
import type { Call, Entry, Scan } from "../base/types.ts";
import { tuple } from "../values/tuple.ts";
import { type Wanted, wantedOf } from "./index-values.ts";
import {
  checkDeclared,
  type Declared,
  type Definition,
  definitionKey,
  indexError,
  indexToBuild,
  initialDefinition,
  prefixOf,
  type StoredIndex,
  txViewsOf,
  viewsOf,
} from "./layout.ts";
import { definitionIn, setEntries, setList } from "./writes.ts";

/** The records in flight. Each has its own transaction, so a busy record repeats only its own. */
const sliceRecords = 64;
const reportedKeysMax = 1_000;

/**
 * Once the definition has the index, every write maintains it. The scan starts after that, so it meets every
 * record that was written without the index.
 */
export async function buildIndex<T>(own: Declared<T>, name: string, options?: Call): Promise<void> {
  const start = (_: unknown, definition: Definition): StoredIndex => indexToBuild(own, name, definition);
  const index = await changeIndex(own, name, options, start).catch((error: unknown) => {
    const isCertain = KvorumError.is(error) && error.outcome !== "unknown";
    throw isCertain ? error : unfinished(own, name, error);
  });
  checkDeclared(own, index);
  if (index.state === "ready") return;
  try {
    await completeIndex(own, index, options);
  } catch (error) {
    const isDropped = KvorumError.is(error, "conflict") && error.index === name;
    throw isDropped ? error : unfinished(own, name, error);
  }
}

/**
 * Adds the consequence of a failed build to its error. The reason of a signal and the exception of a custom
 * codec reach the caller unchanged, so they get a warning instead.
 */
function unfinished<T>(own: Declared<T>, name: string, error: unknown): unknown {
  const consequence =
    `The build of the index "${name}" of "${own.name}" is unfinished. A process that does not declare the ` +
    `index cannot write records until you call dropIndex("${name}"). Otherwise repeat buildIndex; ` +
    "with { dryRun: true }, it lists all records that stop it";
  if (!KvorumError.is(error)) {
    own.caller.seams.warn?.(consequence, true);
    return error;
  }
  return restated(error, `${error.message}. ${consequence}`, { outcome: "unknown" });
}

/** Holds a key up to which a build has indexed all records. */
function progressKey(index: StoredIndex): string {
  return prefixOf(index).slice(0, -1);
}

async function completeIndex<T>(own: Declared<T>, index: StoredIndex, options?: Call): Promise<void> {
  const { name } = index;
  const { records, entries } = viewsOf(own);
  const progress = progressKey(index);
  const start = (await entries.get(progress, options))?.value ?? "";
  await inSlices(
    (cursor) => records.scan({ start }, { ...options, cursor, limit: sliceRecords, keysOnly: true }),
    ({ key }) => reindex(own, key, true, options),
    ({ key }) => entries.put(progress, key, options),
  );
  await changeIndex(own, name, options, (old) => {
    if (old?.generation === index.generation && old.state !== "dropped") return { ...old, state: "ready" };
    throw indexError(own, name, "conflict", "was dropped during its build");
  });
  await entries.delete(progress, options);
}

export async function dropIndex<T>(own: Declared<T>, name: string, options?: Call): Promise<void> {
  const { generation } = await changeIndex(own, name, options, (old) => {
    if (old) return { ...old, state: "dropped" };
    throw indexError(own, name, "not_found", "does not exist");
  });
  const progress = `the index "${name}" is dropped, but some of its entries remain; repeat dropIndex`;
  await viewsOf(own)
    .entries.deleteRange({ start: tuple(name), end: tuple(name, generation + 1) }, options)
    .catch((error: unknown) => throwAfterPart(error, progress));
}

export async function checkIndexes<T>(
  own: Declared<T>,
  { repair = false, ...options }: Call & { readonly repair?: boolean | undefined } = {},
): Promise<string[]> {
  try {
    return await findWrong(own, repair, options);
  } catch (error) {
    if (!repair) throw error;
    return throwAfterPart(error, "checkIndexes: some records may be repaired; repeat the call");
  }
}

/** Entries come first, because one that is left over may hold the unique value that another record needs. */
async function findWrong<T>(own: Declared<T>, repair: boolean, options: Call): Promise<string[]> {
  const { records, lists, entries } = viewsOf(own);
  const wrong = new Set<string>();
  const check = async (key: string, entry?: string): Promise<void> => {
    if ((await reindex(own, key, repair, options, entry)) && wrong.size < reportedKeysMax) wrong.add(key);
  };
  await inSlices(
    (cursor) => entries.scan({}, { ...options, cursor, limit: sliceRecords }),
    ({ key, value }) => {
      if (key.includes("!/")) return check(value, key);
      // The progress of a build ends with its tuple. After an import of an older definition, a new build
      // would trust it, although the repair has deleted the entries. Without it, a build only starts again.
      return repair && entries.delete(key, options);
    },
  );
  for (const view of [records, lists])
    await inSlices(
      (cursor) => view.scan({}, { ...options, cursor, limit: sliceRecords, keysOnly: true }),
      ({ key }) => check(key),
    );
  return [...wrong];
}

/**
 * Compares a record with its entries, in one transaction.
 * @param only - an entry that names the record; only whether the record should have it is checked
 * @returns whether they disagreed
 */
function reindex<T>(
  own: Declared<T>,
  key: string,
  repair: boolean,
  options?: Call,
  only?: string,
): Promise<boolean> {
  return own.kv.transaction(async (tx) => {
    const { records, lists, entries } = txViewsOf(own, tx);
    const [record, list] = await Promise.all([records.get(key), lists.get(key)]);
    const wanted: Wanted = record ? wantedOf(own, await definitionIn(own, tx), key, record.value) : new Map();
    if (only !== undefined) {
      const isLeftOver = !wanted.has(only) && (await entries.get(only))?.value === key;
      if (isLeftOver && repair) {
        entries.delete(only);
        // A write trusts the list, so it must not name an absent entry even if the repair stops here.
        setList(lists, key, list?.value.filter((entry) => entry !== only) ?? []);
      }
      return isLeftOver;
    }
    const all = [...wanted.keys()];
    const holders = await entries.getMany(all);
    const missing = all.filter((entry, i) => holders[i]?.value !== key || !list?.value.includes(entry));
    if (repair) await setEntries(own, tx, key, wanted, missing);
    return record ? missing.length > 0 : list !== null;
  }, options);
}

/** Changes one index of the definition. An unchanged definition is not written, so that no writer repeats. */
function changeIndex<T>(
  own: Declared<T>,
  name: string,
  options: Call | undefined,
  change: (old: StoredIndex | undefined, definition: Definition) => StoredIndex,
): Promise<StoredIndex> {
  return own.kv.transaction(async (tx) => {
    const { root, entries } = txViewsOf(own, tx);
    const stored = (await root.get(definitionKey))?.value;
    const definition = stored ?? (await initialDefinition(own));
    const old = definition.find((one) => one.name === name);
    const index = change(old, definition);
    // A dropped generation has lost entries, and writers no longer maintain it (R91).
    if (old?.state === "dropped" && index.state !== "dropped")
      invariant(index.generation !== old.generation, "a dropped index is built again");
    if (index !== old || !stored)
      root.put(definitionKey, [...definition.filter((one) => one !== old), index]);
    // A full keyspace accepts the definition only together with a delete (R85).
    if (index.state === "dropped") entries.delete(progressKey(index));
    return index;
  }, options);
}

/** @param finish - receives the last entry of each slice, after all of them have been visited */
async function inSlices<V>(
  scan: (cursor?: string) => Scan<V>,
  visit: (entry: Entry<V>) => unknown,
  finish?: (last: Entry<V>) => unknown,
): Promise<void> {
  let next: string | undefined;
  do {
    for await (const { entries, cursor } of scan(next).pages()) {
      await Promise.all(entries.map(visit));
      const last = entries.at(-1);
      if (last) await finish?.(last);
      next = cursor ?? undefined;
    }
  } while (next);
}
