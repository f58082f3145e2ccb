import { copyFileSync, mkdirSync, mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { killAll, processesNaming } from "./processes.ts";
import { reportFolder } from "./root.ts";

/**
 * Owns the processes and folders of a test or benchmark, and cleans them up in reverse order however it ends.
 */
export class Scope {
  readonly #ends: (() => void | Promise<void>)[] = [];
  readonly #folders: string[] = [];

  defer(end: () => void | Promise<void>): void {
    this.#ends.push(end);
  }

  /** A temporary folder; its `.log` files are kept when the test fails. */
  folder(): string {
    const folder = mkdtempSync(join(tmpdir(), "kvorum-it-"));
    this.#folders.push(folder);
    return folder;
  }

  /** @param keepLogs - the name of a report folder for the logs; without it they are deleted */
  async end(keepLogs?: string): Promise<void> {
    const errors: unknown[] = [];
    for (const end of this.#ends.splice(0).reverse()) {
      try {
        await end();
      } catch (error) {
        errors.push(error);
      }
    }
    for (const folder of this.#folders.splice(0)) {
      await killAll(processesNaming(folder).map(({ pid }) => pid));
      if (keepLogs !== undefined) saveLogs(folder, keepLogs);
      rmSync(folder, { recursive: true, force: true });
    }
    if (errors.length > 0) throw new AggregateError(errors, `cleanup failed: ${errors.join("; ")}`);
  }
}

/**
 * Runs the main function of a script in a scope, which a signal ends too.
 * @param name - the report folder for the logs of a failure
 */
export async function runScript(name: string, main: (scope: Scope) => Promise<void>): Promise<void> {
  const scope = new Scope();
  for (const signal of ["SIGINT", "SIGTERM"] as const)
    process.once(signal, () => void scope.end().finally(() => process.exit(130)));
  let hasPassed = false;
  try {
    await main(scope);
    hasPassed = true;
  } finally {
    await scope.end(hasPassed ? undefined : name);
  }
}

function saveLogs(folder: string, name: string): void {
  const target = join(reportFolder, name, basename(folder));
  const logs = readdirSync(folder, { recursive: true, encoding: "utf8" }).filter(
    (path) => /\.log(\.1)?$/.test(path) && !/\/\d+\.log$/.test(path),
  );
  mkdirSync(target, { recursive: true });
  for (const log of logs) copyFileSync(join(folder, log), join(target, log.replaceAll("/", "-")));
}
