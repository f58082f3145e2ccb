import { execFile } from "node:child_process";
import { promisify } from "node:util";

const execute = promisify(execFile);

/** @throws Error with the program's stderr, or if the program is not installed */
export async function run(program: string, ...args: readonly string[]): Promise<string> {
  try {
    return (await execute(program, args)).stdout;
  } catch (error) {
    const { code, stderr = "" } = error as { readonly code?: unknown; readonly stderr?: string };
    const why = code === "ENOENT" ? "it is not installed" : stderr.trim() || String(error);
    throw new Error(`${program} ${args.join(" ")}: ${why}`);
  }
}
