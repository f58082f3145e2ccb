/** A violated invariant. It indicates a bug, and the node must stop. */
export class InvariantError extends Error {
  override readonly name = "InvariantError";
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
