/**
 * The entry file of the process that starts the command of `kvorum lock`, and exits with its exit code. It
 * passes the command's session to the watchdog even if `kvorum` is killed in between. A shell could do that
 * before an `exec`, but dash drops the variables whose names are not identifiers.
 * @module
 */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, writeSync } from "node:fs";
import { exitCodeOf } from "../../machine/exit-status.ts";

/** The only message to the parent. */
export type StartReport =
  | { readonly kind: "started"; readonly session: number }
  | { readonly kind: "failed"; readonly code: string | undefined };

/** The watchdog's input, which cannot end while this process holds it open. */
const watchdogFd = 3;

/** Also resolves if the parent has exited. */
function report(message: StartReport): Promise<unknown> {
  return new Promise((resolve) => process.send?.(message, resolve));
}

function notifyWatchdog(session: number): void {
  try {
    writeSync(watchdogFd, `${session}\n`);
  } catch {
    // The watchdog has been killed. The parent must still learn of the session, and keep the lock for it.
  }
  closeSync(watchdogFd);
}

async function runCommand([program = "", ...args]: readonly string[]): Promise<number> {
  let child: ChildProcess;
  try {
    child = spawn(program, args, { detached: true, stdio: "inherit" });
    await once(child, "spawn");
  } catch (error) {
    await report({ kind: "failed", code: (error as NodeJS.ErrnoException).code });
    return 1;
  }
  const session = Number(child.pid);
  const exitCode = exitCodeOf(child);
  notifyWatchdog(session);
  await report({ kind: "started", session });
  return exitCode;
}

// A service manager signals every process of a unit, and the command's exit code must still arrive.
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP", "SIGQUIT"]) process.on(signal, () => {});

process.exit(await runCommand(process.argv.slice(2)));
