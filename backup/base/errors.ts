import { errorCode, type Failure, type Problem } from "#proto/responses";

/** An expected failure, with a message for the operator. The command maps its kind to an exit code. */
export class BackupError extends Error {
  readonly kind: Failure;

  constructor(kind: Failure, message: string) {
    super(message);
    this.kind = kind;
  }
}

/** A request to the cluster has failed. */
export class ClusterError extends BackupError {
  /** The problem document of the response; empty if there was no response. */
  readonly problem: Problem;

  constructor(kind: Failure, message: string, problem: Problem = {}) {
    super(kind, message);
    this.problem = problem;
  }
}

/** A key is missing or wrong. That says nothing about damage, and no retry fixes it (R96). */
export class KeyError extends BackupError {
  constructor(message: string) {
    super("failed", message);
  }
}

export function hasCode(error: unknown, code: string): boolean {
  return error instanceof ClusterError && error.problem.code === code;
}

/**
 * Turns an expected failure into no result.
 * @throws any other error
 */
export function asUndefined(error: unknown): undefined {
  if (error instanceof BackupError) return undefined;
  throw error;
}

/** @returns undefined if the operation fails with one of these codes of the operating system or of S3 */
export function unless<T>(codes: readonly string[], operation: Promise<T>): Promise<T | undefined> {
  return operation.catch((error: unknown) => {
    if (codes.includes(errorCode(error))) return undefined;
    throw error;
  });
}

/** Whether the same request may succeed later without the operator's help. */
export function isTransient(error: unknown): error is BackupError {
  if (error instanceof ClusterError && error.problem.retryable === true) return true;
  return error instanceof BackupError && (error.kind === "unavailable" || error.kind === "unknown");
}
