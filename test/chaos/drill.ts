import process from "node:process";
import { Scope } from "../support/launcher/scope.ts";

/** Prints a line with the seconds since the process started. */
export function say(line: string): void {
  process.stdout.write(`${process.uptime().toFixed(1)} s: ${line}\n`);
}

/**
 * Runs a drill as the program of this process, and sets its exit code. The drill's processes stop however it
 * ends.
 * @param name - the report folder that receives the logs after a failure
 * @param drill - returns the violations that it has found
 */
export async function runDrill(
  name: string,
  drill: (scope: Scope) => Promise<readonly string[]>,
): Promise<void> {
  const scope = new Scope();
  let hasPassed = false;
  for (const signal of ["SIGINT", "SIGTERM"] as const)
    process.once(signal, () => void scope.end().finally(() => process.exit(130)));
  try {
    const violations = await drill(scope);
    for (const line of violations) say(`VIOLATION: ${line}`);
    hasPassed = violations.length === 0;
  } finally {
    await scope.end(hasPassed ? undefined : name);
  }
  say(hasPassed ? "passed" : "FAILED");
  process.exitCode = hasPassed ? 0 : 1;
}
