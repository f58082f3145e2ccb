import { execFileSync } from "node:child_process";
import { cpSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { kvorum } from "../../support/launcher/command.ts";

/** The hosts' numbers. */
export const hosts: readonly number[] = [1, 2, 3, 4, 5];
const standardPorts = { http: 7401, nats: 4222, route: 6222 } as const;
export type Ports = Readonly<Record<keyof typeof standardPorts, number>>;

/** The name never resolves: `install` replaces it in every address. */
const nameOf = (host: number): string => `h${host}.invalid`;

/** The folder of `kvorum init`, and its installation on hosts that share this machine's loopback address. */
export class Deployment {
  readonly authorityPath: string;
  readonly #folder: string;
  readonly #source: string;

  constructor(folder: string) {
    this.#folder = folder;
    this.#source = join(folder, "kvorum-prod");
    this.authorityPath = join(this.#source, "ca.pem");
  }

  create(): Promise<void> {
    return this.#init(...hosts.map(nameOf));
  }

  /** Deletes a host's data and gives the host a new node, as the deployment guide describes. */
  replace(host: number, nodeId: number): Promise<void> {
    rmSync(this.dataOf(host), { recursive: true });
    rmSync(join(this.#source, "hosts", nameOf(host)), { recursive: true });
    return this.#init("--add", nameOf(host), "--node-id", `${nodeId}`);
  }

  token(role: "admin" | "read" | "write" | "metrics"): string {
    return readFileSync(join(this.#source, `${role}.token`), "utf8").trim();
  }

  /** The host's equivalent of /etc/kvorum. */
  filesOf(host: number): string {
    return join(this.#folder, `h${host}`, "etc");
  }

  /** The variables of the node's systemd unit, as the deployment guide changes them for a small budget. */
  environmentOf(host: number): Readonly<Record<string, string>> {
    const unit = readFileSync(join(this.filesOf(host), "kvorum.service"), "utf8");
    const variables = [...unit.matchAll(/^Environment=(\w+)=(.*)$/gm)].map(([, name, value]) => [
      name,
      value,
    ]);
    return { ...Object.fromEntries(variables), GLIBC_TUNABLES: "glibc.malloc.mmap_threshold=131072" };
  }

  dataOf(host: number): string {
    return join(this.#folder, `h${host}`, "data");
  }

  /** Copies a host's files, and changes only their paths and addresses. */
  install(host: number, portsOf: (host: number) => Ports): void {
    const target = this.filesOf(host);
    cpSync(join(this.#source, "hosts", nameOf(host)), target, { recursive: true });
    const addressOf = (other: number, kind: keyof Ports): string => `127.0.0.1:${portsOf(other)[kind]}`;
    const replacements = new Map([
      ["/etc/kvorum", target],
      ["/var/lib/kvorum", this.dataOf(host)],
      [`0.0.0.0:${standardPorts.http}`, addressOf(host, "http")],
      [`"advertise": "${nameOf(host)}"`, '"advertise": "127.0.0.1"'],
    ]);
    for (const kind of ["nats", "route"] as const) {
      replacements.set(`port: ${standardPorts[kind]}`, `listen: "${addressOf(host, kind)}"`);
      for (const other of hosts)
        replacements.set(`${nameOf(other)}:${standardPorts[kind]}`, addressOf(other, kind));
    }
    for (const path of [join(target, "kvorum.json"), join(target, "nats-server.conf")]) {
      let text = readFileSync(path, "utf8");
      for (const [from, to] of replacements) text = text.replaceAll(from, to);
      writeFileSync(path, text);
    }
    this.#certifyLoopback(host);
  }

  /** Issues the host's certificate again, with the loopback address beside the name that NATS authorizes. */
  #certifyLoopback(host: number): void {
    const args = [
      ...["req", "-x509", "-key", "key.pem", "-out", "cert.pem", "-days", "365"],
      ...["-subj", `/CN=${nameOf(host)}`, "-CA", this.authorityPath, "-CAkey", join(this.#source, "ca.key")],
      ...["-addext", `subjectAltName=DNS:${nameOf(host)},IP:127.0.0.1`],
      ...["-addext", "basicConstraints=critical,CA:FALSE"],
    ];
    execFileSync("openssl", args, { cwd: this.filesOf(host), stdio: "pipe" });
  }

  async #init(...args: readonly string[]): Promise<void> {
    const { code, err } = await kvorum(["init", ...args], this.#folder);
    if (code !== 0) throw new Error(`kvorum init exited with ${code}: ${err}`);
  }
}
