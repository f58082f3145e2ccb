import { extname } from "node:path";
import { fileURLToPath } from "node:url";

/**
 * Locates a program of `bench/`. It runs as a separate process, because `bench/` depends on every other
 * module and nothing else may delay its measurements. The package ships it only if
 * `scripts/setup/distribution.mjs` lists it.
 * @returns the command line that starts it
 */
export function benchProgram(name: string): readonly string[] {
  const ending = extname(fileURLToPath(import.meta.url));
  const path = fileURLToPath(new URL(`../../../bench/${name}${ending}`, import.meta.url));
  return [process.execPath, ...process.execArgv, path];
}
