/** A violated invariant, named by `check`. The first violation ends the run. */
export class Violation extends Error {
  override readonly name = "Violation";
  readonly check: string;

  constructor(check: string, what: string, options?: ErrorOptions) {
    super(`${check}: ${what}`, options);
    this.check = check;
  }
}

export const exceptionCheck = "no unexpected exception";

/** Wraps an exception that production code threw or logged. */
export function unexpectedException(error: unknown, context = ""): Violation {
  const detail = error instanceof Error ? (error.stack ?? error.message) : String(error);
  return new Violation(exceptionCheck, context + detail, { cause: error });
}
