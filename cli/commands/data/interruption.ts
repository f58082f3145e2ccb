import type { Context } from "../../command.ts";
import { CommandError, exitCodes } from "../../exit-codes.ts";

/**
 * Defers Ctrl-C to the end of the current batch, so that the command can report what it wrote.
 * @returns a function that throws CommandError after Ctrl-C
 */
export function deferInterrupt({ io }: Pick<Context, "io">): () => void {
  let isInterrupted = false;
  io.onStop(() => {
    isInterrupted = true;
  });
  return () => {
    if (isInterrupted) throw new CommandError(exitCodes.failed, "interrupted");
  };
}
