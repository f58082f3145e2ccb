let violationHandler: ((error: InvariantError) => void) | undefined;

/** A violated invariant. It indicates a bug, and the node must stop. */
export class InvariantError extends Error {
  override readonly name = "InvariantError";

  constructor(message: string, options?: ErrorOptions) {
    super(message, options);
    violationHandler?.(this);
  }
}

/**
 * Sets the process's handler of violated invariants. It runs before the error is thrown, so that no `catch`
 * and no promise can hide a violation (R108). A server exits in it.
 */
export function setViolationHandler(handler: typeof violationHandler): void {
  violationHandler = handler;
}

/**
 * An assertion that stays enabled in production: a faulty replica must stop rather than continue.
 * @throws InvariantError with `message` if `holds` is false
 */
export function invariant(holds: boolean, message: string): asserts holds {
  if (!holds) throw new InvariantError(message);
}

/** Makes a `switch` exhaustive: a new case does not compile until it is handled. */
export function unreachable(value: never): never {
  throw new InvariantError(`unhandled case: ${JSON.stringify(value)}`);
}
