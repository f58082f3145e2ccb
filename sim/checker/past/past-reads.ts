/** Compares reads of the past and listings of versions with the ledger (R76, R77). @module */
import type { VersionSelection } from "#proto";
import { Violation } from "../violation.ts";
import { type Change, isAbsentDelete, type Ledger, type Row } from "./ledger.ts";

/** What a client has read at a time. */
export interface PastRead {
  readonly what: string;
  readonly micros: number;
  readonly rows: ReadonlyMap<string, Row | undefined>;
}

/** A key is absent from the end of its TTL, even if its row was removed later. */
export function unexpired(row: Row | undefined, micros: number): Row | undefined {
  return 1_000 * (row?.expiresMs ?? Number.POSITIVE_INFINITY) > micros ? row : undefined;
}

export function describeRow(row: Row | undefined): string {
  if (row === undefined) return "absent";
  const { value, revision, expiresMs, lease } = row;
  const shown = value.length > 40 ? `${value.slice(0, 20)}… (${value.length} bytes)` : value;
  const end = `${expiresMs === undefined ? "" : ` until ${expiresMs}`}${lease === undefined ? "" : ` under ${lease}`}`;
  return `${JSON.stringify(shown)} at revision ${revision}${end}`;
}

export function areSameRows(a: Row | undefined, b: Row | undefined): boolean {
  return a?.value === b?.value && describeRow(a) === describeRow(b);
}

/** Must run after the last change, because a later one with a time up to the read's would refute it too. */
export function checkPastRead(ledger: Ledger, { what, micros, rows }: PastRead): void {
  for (const [name, row] of rows) {
    const expected = unexpired(ledger.rowAt(name, micros), micros);
    if (areSameRows(row, expected)) continue;
    const times = ledger.changesOf(name).map(({ kind, transaction }) => `${kind} ${transaction.micros}`);
    throw new Violation(
      "a read at a time returns the state at that time",
      `${what}: ${name} is ${describeRow(row)}, but was ${describeRow(expected)}\n    its changes: ${times.join(", ")}`,
    );
  }
}

export interface Version extends Pick<Change, "name" | "kind" | "before" | "after"> {
  readonly micros: number;
  readonly by: string;
  readonly action: string;
}

/** All pages of a listing of versions. */
export interface Listing extends Pick<VersionSelection, "order" | "sinceMicros" | "by" | "kinds"> {
  readonly what: string;
  /** Whether a key is in the listed range. */
  readonly covers: (name: string) => boolean;
  readonly untilMicros: number | undefined;
  /** Without `untilMicros`, only the changes that were in the ledger at the first request must be listed. */
  readonly changesBefore: number;
  /** The latest start of a window that a page has reported. */
  readonly earliestMicros: number;
  readonly versions: readonly Version[];
}

export function checkListing(ledger: Ledger, listing: Listing): void {
  const { sinceMicros = 0, untilMicros, by, kinds, versions } = listing;
  const fail = (why: string): never => {
    throw new Violation("history lists exactly the changes", `${listing.what}: ${why}`);
  };
  const expected = new Map<string, Version & { readonly serial: number }>();
  for (const name of ledger.namesWith("").filter(listing.covers)) {
    for (const change of versionsOf(ledger.changesOf(name))) {
      const version = { ...change.transaction, ...change };
      const isInTime = sinceMicros <= version.micros && version.micros <= (untilMicros ?? version.micros);
      if (isInTime && (by ?? version.by) === version.by && (kinds?.includes(version.kind) ?? true))
        expected.set(describeVersion(version), version);
    }
  }
  for (const [i, version] of versions.entries()) {
    const text = describeVersion(version);
    if (!expected.delete(text)) fail(`it has ${text}, which is no selected change, or comes twice`);
    const previous = versions[i - 1];
    if (previous !== undefined && !isInOrder(listing.order, previous, version))
      fail(`${text} follows ${describeVersion(previous)}`);
  }
  for (const [text, { micros, serial }] of expected)
    if (micros > listing.earliestMicros && (untilMicros !== undefined || serial < listing.changesBefore))
      fail(`it lacks ${text}`);
}

/** A key has one version per commit time. Below cluster version 11, a batch's writes share one. */
export function versionsOf(changes: readonly Change[]): Change[] {
  return changes.flatMap((last, i) => {
    const { micros } = last.transaction;
    if (changes[i + 1]?.transaction.micros === micros) return [];
    const { before } = changes.find(({ transaction }) => transaction.micros === micros) ?? last;
    if (before === undefined && last.after === undefined && !isAbsentDelete(last)) return [];
    const kind = last.kind === "touch" && last.after?.revision !== before?.revision ? "put" : last.kind;
    return [{ ...last, kind, before }];
  });
}

function isInOrder(order: Listing["order"], a: Version, b: Version): boolean {
  if (order === "key") return a.name !== b.name || a.micros < b.micros;
  return a.micros === b.micros ? a.name < b.name : a.micros > b.micros;
}

function describeVersion({ name, kind, micros, by, action, before, after }: Version): string {
  return `the ${kind} of ${name} at ${micros} by "${by}/${action}" from ${describeRow(before)} to ${describeRow(after)}`;
}
