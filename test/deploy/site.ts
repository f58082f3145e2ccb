/** The machines of the deployment guide: an operator's, and hosts that it reaches over ssh. @module */
import { readdirSync, readFileSync, realpathSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { inheritedEnvironment } from "../support/launcher/processes.ts";
import { root } from "../support/launcher/root.ts";
import type { Scope } from "../support/launcher/scope.ts";
import { Machine, type MachineOptions, Network, npmAccess, systemPath } from "./machine.ts";
import { pathOf, requireTools, tool } from "./tools.ts";

export interface SiteOptions {
  /** Their names end in `.example`. */
  readonly hosts: readonly string[];
  /** The operator has a copy in `/root`. */
  readonly tarball: string;
  /** Outside folders that all machines share, by their path inside. */
  readonly mounts?: Readonly<Record<string, string>>;
  /** Added to each packet between two machines. */
  readonly delayMs?: number;
}

/** What every machine of a site gets. */
interface Equipment {
  readonly registry: string;
  readonly copies: Readonly<Record<string, string>>;
  readonly sshd: string;
  /** The path of the one ssh key, which identifies both the operator and the hosts. */
  readonly key: string;
}

/**
 * Packs a checkout, and puts the package's dependencies in npm's cache. The machines have no registry, and
 * each gets a copy of that cache.
 * @returns the tarball's path
 */
export async function pack(scope: Scope, checkout: string = root): Promise<string> {
  const folder = scope.folder();
  await tool(["env", "-C", checkout, "npm", "pack", "--pack-destination", folder], inheritedEnvironment());
  const tarball = join(folder, readdirSync(folder)[0] ?? "");
  await tool(
    ["npm", "install", "--ignore-scripts", "--prefix", scope.folder(), tarball],
    inheritedEnvironment(),
  );
  return tarball;
}

export class Site {
  readonly network: Network;
  readonly #scope: Scope;
  readonly #options: SiteOptions;
  readonly #equipment: Equipment;
  readonly #machines = new Map<string, Machine>();

  private constructor(scope: Scope, network: Network, options: SiteOptions, equipment: Equipment) {
    this.#scope = scope;
    this.network = network;
    this.#options = options;
    this.#equipment = equipment;
  }

  static async start(scope: Scope, options: SiteOptions): Promise<Site> {
    requireTools("curl", "ssh", "ssh-keygen", "sshd", "nats-server");
    const key = join(scope.folder(), "key");
    await tool(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key]);
    const { registry, copies } = await npmAccess();
    const sshd = realpathSync(pathOf("sshd") ?? "");
    // The machines see only /usr, but an sshd from elsewhere needs the libraries of its own prefix.
    const prefix = dirname(dirname(sshd));
    const programs = sshd.startsWith("/usr/") ? {} : { [prefix]: prefix };
    const names = ["operator", ...options.hosts];
    const network = await Network.create(
      scope,
      names.map((name) => [name]),
    );
    const site = new Site(scope, network, options, {
      registry,
      copies: { ...copies, ...programs },
      sshd,
      key,
    });
    await site.#bootOperator();
    for (const name of options.hosts) await site.boot(name);
    return site;
  }

  machine(name: string): Machine {
    const found = this.#machines.get(name);
    if (found === undefined) throw new Error(`no machine ${name}`);
    return found;
  }

  /** Runs a shell script with the configuration of the cluster `prod`. @returns its stdout */
  asOperator(script: string): Promise<string> {
    return this.machine("operator").sh(script, {
      workdir: "/root",
      environment: { KVORUM_CONFIG: "/root/kvorum-prod/admin.json" },
    });
  }

  /** Copies a tarball to the operator's `/root`. */
  deliver(tarball: string): void {
    this.machine("operator").write(`/root/${basename(tarball)}`, readFileSync(tarball));
  }

  /** Starts a fresh host, which takes the place of any earlier one with that name. */
  async boot(name: string): Promise<void> {
    const host = await this.#start(name);
    host.write("/usr/local/bin/systemctl", readFileSync(join(root, "test/deploy/systemctl.sh")), 0o755);
    host.write("/etc/ssh/keys", readFileSync(`${this.#equipment.key}.pub`));
    // Not every build of sshd has /usr/local/bin, and so that systemctl, on its default PATH.
    host.write(
      "/etc/ssh/sshd_config",
      `HostKey /root/.ssh/id_ed25519\nAuthorizedKeysFile /etc/ssh/keys\nSetEnv PATH=${systemPath}\n`,
    );
    await host.sh("usermod -p '*' root; id sshd || useradd --system sshd; mkdir -p /run/sshd /var/empty");
    await this.startSshServer(name);
  }

  /** Stops a host as a power failure would: its peers get no signal. Unsynced data survives. */
  async lose(name: string): Promise<void> {
    await this.network.disconnect(this.machine(name));
    await this.machine(name).stop();
  }

  /** Starts a stopped host with its files, and then its units. A host can do so once after `boot`. */
  async reboot(name: string): Promise<void> {
    const host = await this.#start(name, { image: this.machine(name).folder });
    await host.sh("rm -f /run/*.pid; systemctl start kvorum-nats kvorum");
    await this.startSshServer(name);
  }

  async startSshServer(name: string): Promise<void> {
    await this.machine(name).sh(`${this.#equipment.sshd} -f /etc/ssh/sshd_config -o PidFile=/run/sshd.pid`);
  }

  /** The operator sees this checkout, to run a load from it. */
  async #bootOperator(): Promise<void> {
    const operator = await this.#start("operator", { copies: { [root]: root } });
    operator.write("/root/.ssh/known_hosts", `*.example ${readFileSync(`${this.#equipment.key}.pub`)}`);
    this.deliver(this.#options.tarball);
  }

  async #start(name: string, own: Pick<MachineOptions, "image" | "copies"> = {}): Promise<Machine> {
    const { registry, copies, key } = this.#equipment;
    const { mounts = {}, delayMs } = this.#options;
    const options = { ...own, name, mounts, copies: { ...copies, ...own.copies } };
    const machine = await Machine.start(this.#scope, options);
    this.#machines.set(name, machine);
    await this.network.connect(machine, delayMs);
    machine.write("/root/.npmrc", `offline=true\nregistry=${registry}\n`);
    machine.write("/root/.ssh/id_ed25519", readFileSync(key), 0o600);
    // As on Debian, the machine's own name resolves to loopback.
    await machine.sh(`sed -i '1i 127.0.1.1 ${name}' /etc/hosts`);
    return machine;
  }
}
