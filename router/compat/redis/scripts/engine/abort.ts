/** Ends a script, whatever its `pcall` would catch, so that it writes nothing. The message is the cause. */
export class Abort extends Error {
  override readonly name = "Abort";
}

/** The abort of a script whose result the engine cannot compute as a 64-bit Redis does (R134). */
export function unsupported(what: string): Abort {
  return new Abort(`scripts do not support ${what}`);
}
