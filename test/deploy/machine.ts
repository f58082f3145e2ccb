/** Hosts and containers for the checks, made of Linux namespaces. Needs root. @module */
import { chmodSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { noAwsLookups } from "../support/aws-environment.ts";
import { type CommandResult, runCommand } from "../support/launcher/command.ts";
import { inheritedEnvironment, ManagedProcess } from "../support/launcher/processes.ts";
import { root } from "../support/launcher/root.ts";
import type { Scope } from "../support/launcher/scope.ts";
import { until } from "../support/wait.ts";
import { startDelayedLink } from "./delayed-link.ts";
import { requireTools, tool } from "./tools.ts";

export interface MachineOptions {
  readonly name: string;
  /** The `folder` of a stopped machine, whose files this one starts with. */
  readonly image?: string;
  /** Outside folders, by their path inside. */
  readonly mounts?: Readonly<Record<string, string>>;
  /** Like `mounts`, but changes stay inside. */
  readonly copies?: Readonly<Record<string, string>>;
  /** Uses this machine's network, to reach the package registries. */
  readonly isOnline?: boolean;
}

export interface ExecOptions {
  readonly environment?: Readonly<Record<string, string>>;
  /** `UID:GID`; default root. */
  readonly user?: string;
  readonly workdir?: string;
}

export const systemPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/**
 * A machine has its own processes, network and files. It starts with a copy-on-write view of this machine's
 * `/usr`, `/etc` and `/var`, and so with its Debian and its Node.
 */
export class Machine {
  readonly name: string;
  readonly folder: string;
  /** The first process of its namespaces. All others end with it. */
  readonly pid: number;
  readonly #holder: ManagedProcess;

  private constructor(name: string, folder: string, holder: ManagedProcess) {
    this.name = name;
    this.folder = folder;
    this.#holder = holder;
    this.pid = childOf(holder.pid);
  }

  static async start(
    scope: Scope,
    { name, image = "", mounts = {}, copies = {}, isOnline }: MachineOptions,
  ): Promise<Machine> {
    if (process.getuid?.() !== 0) throw new Error("this check needs root, to create namespaces");
    requireTools("unshare", "nsenter", "setpriv", "ip");
    const folder = scope.folder();
    const holder = new ManagedProcess({
      command: [
        // The machine ends with this process, even if that is killed.
        "setpriv",
        "--pdeathsig",
        "KILL",
        ...[
          "unshare",
          "--mount",
          "--uts",
          "--pid",
          "--fork",
          "--kill-child",
          ...(isOnline === true ? [] : ["--net"]),
        ],
        ...["sh", join(root, "test/deploy/boot.sh"), folder, name, image],
        ...Object.entries(mounts).flatMap((paths) => ["mount", ...paths]),
        ...Object.entries(copies).flatMap((paths) => ["copy", ...paths]),
      ],
      logPath: join(folder, "boot.log"),
    });
    scope.defer(() => holder.kill());
    await holder.untilLogged(/^booted$/m);
    return new Machine(name, folder, holder);
  }

  /** The outside path of a file. It must not lead through an absolute symbolic link. */
  path(inside: string): string {
    return join(`/proc/${this.pid}/root`, inside);
  }

  write(inside: string, content: string | Uint8Array, mode = 0o644): void {
    mkdirSync(dirname(this.path(inside)), { recursive: true });
    writeFileSync(this.path(inside), content);
    chmodSync(this.path(inside), mode);
  }

  exec(command: readonly string[], options: ExecOptions = {}): Promise<CommandResult> {
    const [program = "", ...args] = this.#inside(command, options);
    return runCommand(program, args, { folder: root });
  }

  /**
   * Runs a shell script.
   * @returns its stdout
   * @throws Error with its output if it fails
   */
  sh(script: string, options: ExecOptions = {}): Promise<string> {
    return tool(this.#inside(["sh", "-ec", script], options));
  }

  /** Starts a server. `childOf(process.pid)` is the program itself. */
  spawn(command: readonly string[], options: ExecOptions = {}): ManagedProcess {
    return new ManagedProcess({
      command: this.#inside(command, options),
      logPath: join(this.folder, `${this.name}.log`),
    });
  }

  /** Like a power failure, except that unsynced data survives. */
  async stop(): Promise<void> {
    if (this.#holder.running) process.kill(this.pid, "SIGKILL");
    await this.#holder.exited;
  }

  #inside(command: readonly string[], { environment, user = "0:0", workdir = "/" }: ExecOptions): string[] {
    const [uid = "", gid = uid] = user.split(":");
    const variables = {
      PATH: systemPath,
      HOME: uid === "0" ? "/root" : "/",
      ...noAwsLookups,
      ...environment,
    };
    return [
      ...["nsenter", "--target", `${this.pid}`, "--mount", "--uts", "--pid", "--net", "--root", "--wd"],
      "setpriv",
      "--reuid",
      uid,
      "--regid",
      gid,
      "--clear-groups",
      "env",
      "-i",
      "-C",
      workdir,
      ...Object.entries(variables).map(([key, value]) => `${key}=${value}`),
      ...command,
    ];
  }
}

/** `unshare` and `nsenter` fork, and do not forward signals to their one child. */
export function childOf(pid: number): number {
  const child = Number.parseInt(readFileSync(`/proc/${pid}/task/${pid}/children`, "utf8"), 10);
  if (Number.isNaN(child)) throw new Error(`process ${pid} has no child`);
  return child;
}

/** A switch in a namespace of its own. It has no link to this machine or beyond. */
export class Network {
  readonly #scope: Scope;
  readonly #switch: Machine;
  readonly #names: readonly (readonly string[])[];
  readonly #family: 4 | 6;
  /** The switch's port of each machine that has been connected. */
  readonly #ports = new Map<Machine, string>();

  private constructor(scope: Scope, machine: Machine, names: readonly (readonly string[])[], family: 4 | 6) {
    this.#scope = scope;
    this.#family = family;
    this.#switch = machine;
    this.#names = names;
  }

  /**
   * @param names - for each machine, the names that resolve to it
   * @param family - with 6, each machine also has an IPv6 address, and its names resolve only to that
   */
  static async create(
    scope: Scope,
    names: readonly (readonly string[])[],
    family: 4 | 6 = 4,
  ): Promise<Network> {
    const machine = await Machine.start(scope, { name: "switch" });
    await machine.sh("ip link add br0 up type bridge");
    return new Network(scope, machine, names, family);
  }

  addressOf(name: string): string {
    const at = this.#names.findIndex((names) => names.includes(name));
    if (at < 0) throw new Error(`${name} is not on the network`);
    return `10.77.0.${at + 1}`;
  }

  /** @param delayMs - added to each packet that the machine sends */
  async connect(machine: Machine, delayMs = 0): Promise<void> {
    const port = `port${this.#ports.size + 1}`;
    this.#ports.set(machine, port);
    const address = this.addressOf(machine.name);
    // A restarted machine keeps its hardware address, which its peers have cached.
    const mac = `02:00:00:00:00:${address.split(".")[3]?.padStart(2, "0")}`;
    const peer = `${port}-peer`;
    if (delayMs === 0) await this.#switch.sh(`ip link add ${port} type veth peer name ${peer}`);
    else await startDelayedLink(this.#scope, this.#switch.pid, { from: peer, to: port, delayMs });
    const ip = ["nsenter", "--target", `${this.#switch.pid}`, "--net", "ip", "link", "set"];
    await tool([...ip, peer, "name", "eth0", "address", mac, "netns", `${machine.pid}`]);
    await tool([...ip, port, "master", "br0", "up"]);
    await machine.sh(
      `ip link set lo up; ip address add ${address}/24 dev eth0; ip link set eth0 up; rm -f /etc/resolv.conf`,
    );
    const prefix = this.#family === 6 ? "fd77::" : "10.77.0.";
    if (this.#family === 6)
      await machine.sh(`ip address add ${prefix}${address.split(".")[3]}/64 dev eth0 nodad`);
    const lines = this.#names.map((names, at) => `${prefix}${at + 1} ${names.join(" ")}\n`);
    machine.write("/etc/hosts", `127.0.0.1 localhost\n${lines.join("")}`);
    // A delayed link reports no state, and works at once.
    if (delayMs > 0) return;
    await until(`${machine.name} has a link`, async () =>
      (await machine.sh("ip link show eth0")).includes("state UP"),
    );
  }

  /** Drops all packets from and to a machine, so that its peers see no connection close. */
  async disconnect(machine: Machine): Promise<void> {
    await this.#switch.sh(`ip link set ${this.#ports.get(machine)} nomaster`);
  }
}

/** Lets npm in a machine use this machine's registry and download cache. */
export async function npmAccess(): Promise<{ registry: string; copies: Record<string, string> }> {
  const setting = async (name: string): Promise<string> =>
    (await tool(["npm", "config", "get", name], inheritedEnvironment())).trim();
  return {
    registry: await setting("registry"),
    copies: { "/root/.npm/_cacache": join(await setting("cache"), "_cacache") },
  };
}
