/**
 * The process of one part, so that its crash loses no other part. Its arguments are the part's name, its
 * directory and the command line of the run. It sends its result to its parent.
 * @module
 */
import { Scope } from "#test/support";
import { parts } from "./parts.ts";
import { type PartName, parseSettings } from "./settings.ts";

const [name, directory = "", ...argv] = process.argv.slice(2);

/** Stops the running servers, however the part ends. */
const scope = new Scope();
let isEnding = false;

function end(code: number): void {
  if (isEnding) return;
  isEnding = true;
  void scope.end().finally(() => process.exit(code));
}

/** Prints a line, prefixed with the seconds since the start of the part. */
function log(line: string): void {
  process.stdout.write(`${String(Math.round(performance.now() / 1000)).padStart(4)} s  ${line}\n`);
}

for (const event of ["SIGINT", "SIGTERM", "disconnect"]) process.on(event, () => end(130));
process.on("uncaughtException", (error) => {
  if (!isEnding) log(`failed: ${error.stack ?? error}`);
  end(1);
});

const result = await parts[name as PartName]({ ...parseSettings(argv), directory, scope, log });
process.send?.(result, () => end(0));
