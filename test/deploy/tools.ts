/** The outside programs that the checks need. @module */
import { existsSync, mkdirSync, readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { runCommand } from "../support/launcher/command.ts";
import { inheritedEnvironment } from "../support/launcher/processes.ts";
import { root } from "../support/launcher/root.ts";
import type { DeployProgram } from "../verify/programs.ts";

/** @returns undefined if the program is not on the PATH */
export function pathOf(program: DeployProgram): string | undefined {
  const paths = (process.env["PATH"] ?? "").split(":").map((folder) => join(folder, program));
  return paths.find((path) => existsSync(path));
}

/** @throws Error that names every missing program */
export function requireTools(...programs: readonly DeployProgram[]): void {
  const missing = programs.filter((program) => pathOf(program) === undefined);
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

/**
 * Unpacks the nats-server of Debian 13 from this machine's mirror. It changes none of apt's own files.
 * @returns the program's path
 */
export async function newerNatsServer(folder: string): Promise<string> {
  const mirrors = await tool(["apt-get", "indextargets", "--format", "$(REPO_URI)", "Label: Debian"]);
  const keys = "/usr/share/keyrings/debian-archive-keyring.gpg";
  writeFileSync(
    join(folder, "sources.list"),
    `deb [signed-by=${keys}] ${mirrors.split("\n")[0]} trixie main\n`,
  );
  mkdirSync(join(folder, "lists/partial"), { recursive: true });
  const options = [
    `Dir::Etc::sourcelist=${folder}/sources.list`,
    "Dir::Etc::sourceparts=-",
    `Dir::State::lists=${folder}/lists`,
    `Dir::Cache=${folder}`,
    "Acquire::Languages=none",
  ].flatMap((option) => ["-o", option]);
  for (const command of [["update"], ["download", "nats-server"]])
    await tool(["env", "-C", folder, "apt-get", ...options, ...command], inheritedEnvironment());
  const archive = readdirSync(folder).find((name) => name.endsWith(".deb")) ?? "";
  await tool(["dpkg-deb", "--extract", join(folder, archive), folder]);
  return join(folder, "usr/sbin/nats-server");
}
