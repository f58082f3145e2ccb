import { extname } from "node:path";
import { fileURLToPath } from "node:url";

/**
 * A program of `bench/`, which stands on every other room and so is no part of the command: it runs as a process of its
 * own, and what it measures waits for nothing else. The package ships it only if `scripts/setup/distribution.mjs` names it.
 * @returns the command that starts it
 */
export function benchProgram(name: string): readonly string[] {
  const ending = extname(fileURLToPath(import.meta.url));
  const path = fileURLToPath(new URL(`../../../bench/${name}${ending}`, import.meta.url));
  return [process.execPath, ...process.execArgv, path];
}
