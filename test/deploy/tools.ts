/** The outside programs that the checks need. @module */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { runCommand } from "../support/launcher/command.ts";
import { root } from "../support/launcher/root.ts";
import type { DeployProgram } from "../verify/programs.ts";

/** @throws Error that names every missing program */
export function requireTools(...programs: readonly DeployProgram[]): void {
  const folders = (process.env["PATH"] ?? "").split(":");
  const missing = programs.filter((program) => !folders.some((folder) => existsSync(join(folder, program))));
  if (missing.length > 0) throw new Error(`not on the PATH: ${missing.join(", ")}; see deploy/README.md`);
}

/**
 * Runs a program in the repository.
 * @returns its stdout
 * @throws Error with its output if it fails
 */
export async function tool(
  command: readonly string[],
  environment: Readonly<Record<string, string>> = {},
): Promise<string> {
  const [program = "", ...args] = command;
  const { code, out, err } = await runCommand(program, args, { folder: root, environment });
  if (code !== 0) throw new Error(`${command.join(" ")}: exit code ${code}\n${out}${err}`);
  return out;
}
