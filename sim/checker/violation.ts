/** A violated invariant, named by `check`. The first violation ends the run. */
export class Violation extends Error {
  override readonly name = "Violation";
  readonly check: string;

  constructor(check: string, what: string) {
    super(`${check}: ${what}`);
    this.check = check;
  }
}

/** Wraps an exception that escaped from production code. */
export function unexpectedException(error: unknown): Violation {
  const detail = error instanceof Error ? (error.stack ?? error.message) : String(error);
  return new Violation("no unexpected exception", detail);
}
