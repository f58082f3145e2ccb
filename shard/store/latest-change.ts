import { equalBytes, keyAfter } from "#proto";
import type { OverlayBatch } from "#storage";
import { decodeVersion, versionRow } from "./versions.ts";

/** Whether a key has a version at a commit time, and after it none but an expiry (R78). */
export function isLatestChange(
  batch: OverlayBatch,
  keyspace: number,
  key: Uint8Array,
  micros: number,
): boolean {
  const [first, end] = [
    versionRow(keyspace, key, micros),
    versionRow(keyspace, key, Number.POSITIVE_INFINITY),
  ];
  let isFound = false;
  for (let start = first; ; ) {
    const { rows, finished } = batch.scan({ family: "meta", start, end }, { limit: 2 });
    for (let i = 0; i < rows.length; i += 2) {
      if (equalBytes(rows[i] as Uint8Array, first)) isFound = true;
      else if (decodeVersion(rows[i + 1] as Uint8Array).kind !== "expire") return false;
    }
    const last = rows.at(-2);
    if (finished || last === undefined) return isFound;
    start = keyAfter(last);
  }
}

/**
 * The action that removed a key, if that is the key's latest version and later than `sinceMicros`. An undo
 * does not count, because it removes only keys that were absent before the changes that it reverts.
 */
export function deletingActionOf(
  batch: OverlayBatch,
  keyspace: number,
  key: Uint8Array,
  sinceMicros: number,
): string | undefined {
  const start = versionRow(keyspace, key, sinceMicros + 1);
  const end = versionRow(keyspace, key, Number.POSITIVE_INFINITY);
  const [, latest] = batch.scan({ family: "meta", start, end }, { limit: 1, reverse: true }).rows;
  if (latest === undefined) return undefined;
  const { kind, action, previous } = decodeVersion(latest);
  const hasRemoved = kind === "delete" && previous !== undefined;
  return hasRemoved && action !== "" && !action.startsWith("undo-") ? action : undefined;
}
