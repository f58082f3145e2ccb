import type { DiskSpace } from "./engine.ts";

/**
 * - `locked`: another engine has the directory (or simulated disk) open.
 * - `truncated_recovery`: synced data is missing after recovery (R7, R116); the store must be replaced.
 * - `unknown_format`: a newer build wrote the directory, which is left unchanged (R11).
 * - `open_failed`: the directory cannot be opened, for instance because its files are damaged.
 * - `write_failed`: this write or its sync failed; the engine accepts no more writes (R8).
 * - `stopped`: an earlier write failed, so this one was rejected (R8).
 * - `read_failed`: the disk returned an error or corrupt data.
 * - `damaged`: the directory has a record of damage, and is not opened (R104).
 * - `closed`: used after `close`, or after a simulated crash.
 */
export type StorageErrorCode =
  | "locked"
  | "truncated_recovery"
  | "unknown_format"
  | "open_failed"
  | "write_failed"
  | "stopped"
  | "read_failed"
  | "damaged"
  | "closed";

/** An operational error of an engine. Match on `code`, never on the message. */
export class StorageError extends Error {
  override readonly name = "StorageError";
  readonly code: StorageErrorCode;

  constructor(code: StorageErrorCode, message: string, cause?: unknown) {
    super(message, cause === undefined ? undefined : { cause });
    this.code = code;
  }

  /** Whether `error` is a `StorageError`, with `code` if one is given. */
  static is(error: unknown, code?: StorageErrorCode): error is StorageError {
    return error instanceof StorageError && (code === undefined || error.code === code);
  }
}

/** The report of a damaged journal file. It has the form of RocksDB's reports, which `damageOf` finds. */
export const journalDamage = "Corruption: a journal file is truncated or damaged";

export const optionsDamage = "RocksDB's OPTIONS file is missing or malformed";

const unreadableSuffix = " fail repeatedly with EIO";

/**
 * Whether a reader of the store meets this reported damage again. A report can contain the data directory's
 * path, so each pattern is anchored.
 */
export function isLastingDamage(report: string): boolean {
  const isBadBlock = /^(?:Corruption: )+(?:block checksum mismatch|blob [a-z ]*mismatch)/i.test(report);
  return (
    isBadBlock ||
    report.startsWith(journalDamage) ||
    report === optionsDamage ||
    report.endsWith(unreadableSuffix)
  );
}

/** The errors that show damage although their text does not, with the report of each. */
const reports: WeakMap<Error, string> = new WeakMap();

/** Whether the disk has failed a call of `node:fs`. */
export function isReadError(error: unknown): error is Error {
  return error instanceof Error && "code" in error && error.code === "EIO";
}

/** Makes `error` count as damage (R104). */
export function markDamage(error: Error, report: string): void {
  reports.set(error, report);
}

/** Makes `error` count as damage, because its read of the file at `path` has failed twice. */
export function markUnreadable(error: Error, path: string): void {
  markDamage(error, `reads of ${path}${unreadableSuffix}`);
}

/**
 * The report of a failed checksum, or of a malformed, missing or unreadable file, if `error` or one of its
 * causes has one (R104). The library sets a code on only some errors, so the status text identifies them.
 */
export function damageOf(error: unknown): string | undefined {
  if (!(error instanceof Error)) return undefined;
  return damageOf(error.cause) ?? reports.get(error) ?? /(?:^|: )(Corruption: .*)/.exec(error.message)?.[1];
}

/** Whether a store has failed because it is damaged. It has then notified its owner too. */
export function isDamage(error: unknown): boolean {
  return StorageError.is(error) && (error.code === "damaged" || damageOf(error) !== undefined);
}

/** Builds a `truncated_recovery` error, which is damage. Its remedy applies if that cannot be recorded. */
export function truncatedRecovery(reason: string): StorageError {
  const error = new StorageError(
    "truncated_recovery",
    `${reason}: this node has lost votes or entries it acknowledged and must not rejoin with this data; ` +
      "replace the node: delete it from the cluster and start a new one on an empty directory",
  );
  markDamage(error, `synced data is missing: ${reason}`);
  return error;
}

/** An upper bound on the space needed to open a store: logs, replayed journal rows and a table or two. */
const openingBytes = 64 * 2 ** 20;

/** Builds an `open_failed` error. If the disk is full, that is the likely cause, so the message says so. */
export function openFailed(what: string, cause: unknown, { freeBytes }: DiskSpace): StorageError {
  const hint =
    freeBytes < openingBytes
      ? `; its disk is full (${Math.floor(freeBytes / 2 ** 20)} MiB free): free some space, then start again`
      : "";
  return new StorageError("open_failed", `${what}${hint}`, cause);
}
