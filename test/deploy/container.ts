/** Builds deploy/Dockerfile and runs containers without a container engine, on Machines. @module */
import { cpSync, existsSync, mkdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { findNatsServer } from "#transport";
import type { CommandResult } from "../support/launcher/command.ts";
import { inheritedEnvironment, type ManagedProcess } from "../support/launcher/processes.ts";
import { root } from "../support/launcher/root.ts";
import type { Scope } from "../support/launcher/scope.ts";
import { childOf, type ExecOptions, Machine, type Network, npmAccess } from "./machine.ts";
import { tool } from "./tools.ts";

export interface Image {
  readonly folder: string;
  readonly environment: Record<string, string>;
  user: string;
  workdir: string;
  entrypoint: readonly string[];
}

/**
 * Runs the Dockerfile's instructions. This machine's Debian, Node and `nats-server` take the place of the
 * base images.
 * @throws Error if a step fails, or at an instruction that is not implemented here
 */
export async function buildImage(scope: Scope): Promise<Image> {
  const text = readFileSync(join(root, "deploy/Dockerfile"), "utf8").replaceAll(/^#.*\n|\\\n/gm, "");
  const { registry, copies } = await npmAccess();
  const proxies = Object.entries(inheritedEnvironment()).filter(([name]) =>
    /^(https?|no)_proxy$/i.test(name),
  );
  const buildEnvironment = {
    ...Object.fromEntries(proxies),
    npm_config_registry: registry,
    npm_config_prefer_offline: "true",
  };
  const stages = new Map<string, Machine>();
  let image: Image | undefined;
  for (const stage of text.split(/^FROM /m).slice(1)) {
    const [from = "", ...lines] = stage.trim().split(/\n+/);
    if (from.endsWith(" AS nats")) continue;
    const machine = await Machine.start(scope, { name: "build", copies, isOnline: true });
    stages.set(/ AS (\w+)$/.exec(from)?.[1] ?? "", machine);
    image = { folder: machine.folder, environment: {}, user: "0:0", workdir: "/", entrypoint: [] };
    for (const line of lines) {
      const [, instruction, rest = ""] = /^(\w+) +(?:--mount=type=cache\S+ +)?(.*)$/.exec(line) ?? [];
      const { environment, user, workdir } = image;
      const [, source = "", path = ""] = /^--from=(\w+) (\S+) \.$/.exec(rest) ?? [];
      const other = stages.get(source);
      if (instruction === "RUN")
        await machine.sh(rest, { user, workdir, environment: { ...buildEnvironment, ...environment } });
      else if (instruction === "COPY" && rest === ". .") await copyContext(machine.path(workdir));
      else if (instruction === "COPY" && rest.startsWith("--from=nats /nats-server "))
        await tool([
          "install",
          "-D",
          findNatsServer() ?? "nats-server",
          machine.path(rest.split(" ")[2] ?? ""),
        ]);
      else if (instruction === "COPY" && path !== "" && other !== undefined)
        await tool(["cp", "-a", `${other.path(path)}/.`, machine.path(workdir)]);
      else if (instruction === "WORKDIR") {
        image.workdir = rest;
        mkdirSync(machine.path(rest), { recursive: true });
      } else if (instruction === "ENV")
        for (const [, name = "", value = ""] of rest.matchAll(/(\w+)=(\S+)/g)) environment[name] = value;
      else if (instruction === "USER") image.user = rest;
      else if (instruction === "ENTRYPOINT") image.entrypoint = JSON.parse(rest);
      else if (!["ARG", "LABEL", "EXPOSE", "CMD"].includes(instruction ?? ""))
        throw new Error(`not implemented: ${line}`);
    }
  }
  for (const machine of stages.values()) await machine.stop();
  if (image === undefined) throw new Error("the Dockerfile has no stage");
  return image;
}

/** An image that runs a build on this machine, which its containers must mount at /opt/kvorum. */
export async function imageOfMountedBuild(scope: Scope): Promise<Image> {
  const machine = await Machine.start(scope, { name: "build" });
  await machine.sh("ln -sf /opt/kvorum/dist/node/main.js /usr/local/bin/kvorum");
  await machine.stop();
  const environment = { KVORUM_DATA: "/var/lib/kvorum/data" };
  return { folder: machine.folder, environment, user: "1000:1000", workdir: "/", entrypoint: ["kvorum"] };
}

/** Git ignores the same generated files as .dockerignore. */
async function copyContext(target: string): Promise<void> {
  const files = await tool(["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]);
  for (const file of files.split("\0").filter((each) => each !== "" && existsSync(join(root, each))))
    cpSync(join(root, file), join(target, file), { verbatimSymlinks: true });
}

export interface ContainerSpec {
  readonly name: string;
  readonly entrypoint: readonly string[] | undefined;
  readonly args: readonly string[];
  readonly environment: Readonly<Record<string, string>>;
  /** Outside folders, by their path inside. */
  readonly mounts: Readonly<Record<string, string>>;
  /** Contents by path. */
  readonly files?: Readonly<Record<string, string>>;
  readonly user?: string;
  readonly isReadOnly?: boolean;
}

export class Container {
  readonly #machine: Machine;
  readonly #options: ExecOptions;
  readonly #process: ManagedProcess;

  private constructor(machine: Machine, image: Image, spec: ContainerSpec) {
    const environment = { ...image.environment, ...spec.environment };
    this.#machine = machine;
    this.#options = { environment, user: spec.user ?? image.user, workdir: image.workdir };
    this.#process = machine.spawn([...(spec.entrypoint ?? image.entrypoint), ...spec.args], this.#options);
  }

  static async start(scope: Scope, network: Network, image: Image, spec: ContainerSpec): Promise<Container> {
    const machine = await Machine.start(scope, { name: spec.name, image: image.folder, mounts: spec.mounts });
    await network.connect(machine);
    for (const [path, content] of Object.entries(spec.files ?? {})) machine.write(path, content, 0o444);
    if (spec.isReadOnly === true)
      await machine.sh("for path in /usr /etc /var /; do mount -o remount,bind,ro $path; done");
    return new Container(machine, image, spec);
  }

  /** Runs a command as `docker exec` does. @throws Error with the container's log if it has exited */
  exec(
    command: readonly string[],
    environment: Readonly<Record<string, string>> = {},
  ): Promise<CommandResult> {
    this.#process.assertAlive();
    return this.#machine.exec(command, {
      ...this.#options,
      environment: { ...this.#options.environment, ...environment },
    });
  }

  get process(): ManagedProcess {
    return this.#process;
  }

  /** Sends SIGTERM. @returns the exit code */
  async stop(): Promise<number | null> {
    if (this.#process.running) process.kill(childOf(this.#process.pid), "SIGTERM");
    const { code } = await this.#process.exited;
    await this.#machine.stop();
    return code;
  }
}
