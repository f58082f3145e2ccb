import { decode } from "#proto";

/**
 * On-disk format. The release of cluster version 5 wraps the row, up to twice, in rows that name one of these
 * as their cluster (ADR 18). No valid name contains a space.
 */
const wrapperNames: readonly unknown[] = [
  "version 4 or later (start a newer build)",
  "version 5 or later (start a newer build)",
];

/** Removes the wrappers of a row. A wrapper holds null if the directory had no identity yet. */
export function unwrapIdentity(row: Uint8Array | undefined): Uint8Array | undefined {
  const fields = row === undefined ? undefined : decode(row);
  if (!Array.isArray(fields) || !wrapperNames.includes(fields[1])) return row;
  return unwrapIdentity(fields[4] instanceof Uint8Array ? fields[4] : undefined);
}
