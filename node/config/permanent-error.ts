/** A failure of a server that a restart would only repeat, until an operator has corrected its cause. */
export class PermanentError extends Error {
  override readonly name = "PermanentError";

  /** The server's bundle has its own copy of this class, so `instanceof` would miss its errors. */
  static is(error: unknown): boolean {
    return error instanceof Error && error.name === "PermanentError";
  }
}
