import type { DiskSpace } from "./disk/free-space.ts";

/**
 * - `locked`: another engine has the directory (or simulated disk) open.
 * - `truncated_recovery`: what was synced is missing after recovery (R7); the node must be replaced.
 * - `unknown_format`: a newer build wrote the directory, which is left unchanged (R11).
 * - `open_failed`: the directory cannot be opened, for instance because its files are damaged.
 * - `write_failed`: this write or its sync failed; the engine takes no more writes (R8).
 * - `stopped`: an earlier write failed, so this one was refused unattempted (R8).
 * - `read_failed`: the disk gave an error or damaged bytes.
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
  | "closed";

/** An operating error of an engine. Test `code`, never the message. */
export class StorageError extends Error {
  override readonly name = "StorageError";
  readonly code: StorageErrorCode;

  constructor(code: StorageErrorCode, message: string, cause?: unknown) {
    super(message, cause === undefined ? undefined : { cause });
    this.code = code;
  }

  /** Whether `error` is a StorageError, of `code` where one is given. */
  static is(error: unknown, code?: StorageErrorCode): error is StorageError {
    return error instanceof StorageError && (code === undefined || error.code === code);
  }
}

/** What to do is the same wherever the loss shows. */
export function truncatedRecovery(why: string): StorageError {
  return new StorageError(
    "truncated_recovery",
    `${why}: this node has lost votes or entries it acknowledged and must not rejoin with this data; ` +
      "replace the node: delete it from the cluster and start a new one on an empty directory",
  );
}

/** An opening needs less: logs, the rows of the journal, a table or two. */
const openingBytes = 64 * 2 ** 20;

/** `open_failed`. Where the disk is full, that is what is to be mended, whatever `what` says. */
export function openFailed(what: string, cause: unknown, { freeBytes }: DiskSpace): StorageError {
  const hint =
    freeBytes < openingBytes
      ? `; its disk is full (${Math.floor(freeBytes / 2 ** 20)} MiB free): free some space, then start again`
      : "";
  return new StorageError("open_failed", `${what}${hint}`, cause);
}
