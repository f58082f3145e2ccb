import type { ChildProcess } from "node:child_process";
import { constants } from "node:os";

/** The exit code of a child as a shell reports it: its own, or 128 plus the signal that killed it. */
export function exitCodeOf(child: ChildProcess): Promise<number> {
  return new Promise((resolve) => {
    child.once("exit", (code, signal) => {
      resolve(code ?? 128 + (signal === null ? 0 : constants.signals[signal]));
    });
  });
}
