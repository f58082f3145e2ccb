/**
 * Changes several files of a cluster's folder as one step.
 * @module
 */
import { existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { CommandError, exitCodes } from "../exit-codes.ts";
import type { File } from "./files.ts";

/** New contents by their path in the folder, in the order in which they are written. Null deletes a file. */
export type Changes = Readonly<Record<string, File | null>>;

/** A redo log: once it exists, its changes count as made. deploy.sh has them finished before it reads. */
const pendingName = ".pending";

/**
 * Makes all changes or none, even if the process is killed: `finishChanges` then completes them.
 * @throws CommandError if they are recorded but not finished; any other error means that nothing has changed
 */
export function commitChanges(dir: string, changes: Changes): void {
  replaceFile(join(dir, pendingName), { text: JSON.stringify(Object.entries(changes)), mode: 0o600 });
  finishChanges(dir);
}

export function hasPendingChanges(dir: string): boolean {
  return existsSync(join(dir, pendingName));
}

/**
 * Completes the changes of an interrupted command, if there are any.
 * @throws CommandError
 */
export function finishChanges(dir: string): void {
  if (!hasPendingChanges(dir)) return;
  const pending = join(dir, pendingName);
  try {
    const changes: [string, File | null][] = JSON.parse(readFileSync(pending, "utf8"));
    for (const [path, file] of changes) {
      if (file === null) rmSync(join(dir, path), { force: true });
      else replaceFile(join(dir, path), file);
    }
    rmSync(pending);
  } catch (error) {
    // The parser's message would quote the log, which holds keys.
    const why = error instanceof Error && !(error instanceof SyntaxError) ? error.message : "it is damaged";
    throw new CommandError(
      exitCodes.failed,
      `the change in ${pending} is not finished: ${why}; correct that, and run kvorum certs to finish it`,
    );
  }
}

function replaceFile(path: string, { text, mode }: File): void {
  const temporary = `${path}.tmp`;
  mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
  rmSync(temporary, { force: true });
  try {
    writeFileSync(temporary, text, { mode, flush: true });
    renameSync(temporary, path);
  } finally {
    rmSync(temporary, { force: true });
  }
}
