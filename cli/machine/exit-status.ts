import { constants } from "node:os";

/** The exit code of a child as a shell reports it: its own, or 128 plus the signal that killed it. */
export function shellExitCode(code: number | null, signal: NodeJS.Signals | null): number {
  return code ?? 128 + (signal === null ? 0 : constants.signals[signal]);
}
