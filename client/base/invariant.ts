/** A bug of the client. It fails the call or stops the worker; the process belongs to the application. */
export class ClientBug extends Error {}

/** Asserts what the client's own code has made certain. Arguments and stored data never decide it. */
export function invariant(holds: boolean, statement: string): asserts holds {
  if (!holds) throw new ClientBug(`Kvorum: a bug: expected that ${statement}`);
}
