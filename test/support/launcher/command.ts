import { spawn } from "node:child_process";
import { cleanEnvironment } from "./processes.ts";
import { assertBuilt, kvorumMain } from "./root.ts";

export interface CommandResult {
  readonly code: number | null;
  readonly out: string;
  readonly err: string;
}

export interface RunOptions {
  readonly folder: string;
  readonly input?: string;
  /** An undefined value unsets the variable. */
  readonly environment?: Readonly<Record<string, string | undefined>>;
}

/**
 * The `--timeout` of the `kvorum` commands that tests run. With the default of 5 s, each command would assert
 * the speed of the machine.
 */
const commandTimeout = "1m";

/** Runs the `kvorum` command in `folder` and waits for it to exit. */
export function kvorum(args: readonly string[], folder: string, input = ""): Promise<CommandResult> {
  return runCommand(process.execPath, [kvorumMain, ...args], { folder, input });
}

/** Runs any command and waits for it to exit. The project must be built. */
export function runCommand(
  program: string,
  args: readonly string[],
  { folder, input = "", environment }: RunOptions,
): Promise<CommandResult> {
  assertBuilt();
  return new Promise((resolve, reject) => {
    const env = { ...cleanEnvironment(), KVORUM_TIMEOUT: commandTimeout, ...environment };
    const child = spawn(program, args, { cwd: folder, env });
    let out = "";
    let err = "";
    child.stdout.setEncoding("utf8").on("data", (text: string) => {
      out += text;
    });
    child.stderr.setEncoding("utf8").on("data", (text: string) => {
      err += text;
    });
    child.once("error", reject);
    child.once("close", (code) => resolve({ code, out, err }));
    child.stdin.on("error", () => {});
    child.stdin.end(input);
  });
}
