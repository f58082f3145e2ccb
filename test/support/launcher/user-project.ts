/** A user's project outside the checkout, for checks of the packed package with third-party tools. @module */
import { mkdirSync, readdirSync, realpathSync, writeFileSync } from "node:fs";
import { delimiter, dirname, join } from "node:path";
import process from "node:process";
import { type RunOptions, runCommand } from "./command.ts";
import { inheritedEnvironment } from "./processes.ts";
import { root } from "./root.ts";
import type { Scope } from "./scope.ts";

const noTelemetry = {
  DO_NOT_TRACK: "1",
  DENO_NO_UPDATE_CHECK: "1",
  YARN_ENABLE_TELEMETRY: "0",
  WRANGLER_SEND_METRICS: "false",
  npm_config_audit: "false",
  npm_config_fund: "false",
  npm_config_update_notifier: "false",
};

/** An empty project in a temporary folder, where none of the checkout's dependencies resolves. */
export class UserProject {
  readonly folder: string;
  /** The project's tools are first on the PATH, and their telemetry is off. */
  readonly environment: Readonly<Record<string, string>>;

  /** @param manifest - the fields of its package.json */
  constructor(scope: Scope, manifest: object = {}) {
    this.folder = realpathSync(scope.folder());
    const PATH = [this.bin(""), process.env["PATH"]].join(delimiter);
    this.environment = { ...inheritedEnvironment(), ...noTelemetry, PATH };
    this.write("package.json", JSON.stringify({ private: true, ...manifest }));
  }

  /** Installs with npm. @param specs - paths of tarballs, or tools at exact versions (`jest@30.2.0`) */
  async install(...specs: readonly string[]): Promise<void> {
    await this.run(["npm", "install", "--prefer-offline", ...specs]);
  }

  /** @returns the path of an installed command */
  bin(name: string): string {
    return join(this.folder, "node_modules/.bin", name);
  }

  write(file: string, content: string): void {
    const path = join(this.folder, file);
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, content);
  }

  /**
   * Runs a command in the project.
   * @returns its stdout
   * @throws Error with its output if it fails
   */
  async run(command: readonly string[], variables: RunOptions["environment"] = {}): Promise<string> {
    const [program = "", ...args] = command;
    const environment = { ...this.environment, ...variables };
    const { code, out, err } = await runCommand(program, args, { folder: this.folder, environment });
    if (code !== 0) throw new Error(`${command.join(" ")} exited with ${code}:\n${out}${err}`);
    return out;
  }
}

/** Builds what has changed, and packs one of the two packages. @returns the path of the tarball */
export async function packTarball(scope: Scope, name: "kvorum" | "kvorum-client"): Promise<string> {
  const source = name === "kvorum" ? root : join(root, "packages/client");
  const destination = scope.folder();
  await new UserProject(scope).run(["npm", "pack", source, "--pack-destination", destination]);
  return join(destination, ...readdirSync(destination));
}
