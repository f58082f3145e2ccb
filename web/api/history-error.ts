import type { Failure } from "#client/internal";

/**
 * A failed request about key history. Unlike a `KvorumError`, it has the outcome of a POST, and the window.
 */
export class HistoryError extends Error {
  readonly failure: Pick<Failure, "code" | "outcome" | "problem">;

  constructor(failure: Pick<Failure, "code" | "detail" | "outcome" | "problem">) {
    super(failure.detail);
    this.failure = failure;
  }
}
