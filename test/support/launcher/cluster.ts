import { existsSync, mkdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { type NatsServer, startNatsServer } from "#transport";
import { freePorts } from "#transport/testing/ports";
import { isCaughtUp, type ShardView, shardsOf, type Tolerance } from "../client/admin.ts";
import { HttpClient } from "../client/http.ts";
import { until } from "../wait.ts";
import { type Exit, ManagedProcess } from "./processes.ts";
import { assertBuilt, kvorumMain, root } from "./root.ts";

/** The value that `kvorum dev` uses for both the server and its clients (R28). */
const maxPendingBytes = 256 * 2 ** 20;

/** Benchmarks and chaos runs do not run under vitest, so their servers start as a user's do. */
const nodeOptions =
  process.env["VITEST"] === undefined
    ? []
    : [`--import=${pathToFileURL(join(root, "dist/test/support/launcher/unoptimised.js"))}`];

/** Overrides where and how a node runs. */
export interface NodeEnvironment {
  /** A wrapper for the node's command, such as `ip netns exec`. */
  readonly prefix?: readonly string[];
  readonly environment?: Readonly<Record<string, string>>;
  /** The node's address on a private test network. `nats` is the URL of its nats-server there. */
  readonly host?: string;
  readonly nats?: string;
}

export interface ClusterOptions {
  /** Holds all data and logs of the cluster. */
  readonly folder: string;
  readonly nodes?: number;
  readonly shards?: number;
  /** Of the keyspace `default`; `hash` by default. */
  readonly partition?: "hash" | "range";
  /** False: the cluster has no key history. By default it has that of every new cluster. */
  readonly hasHistory?: boolean;
  /** Of each shard; three by default. */
  readonly replicas?: number;
  /** The built command of another version. Defaults to this build. */
  readonly main?: string;
  readonly environmentOf?: (name: string) => NodeEnvironment;
  /** Additional nats-server configuration. */
  readonly natsConfiguration?: string;
  /** Flags for every node, in place of `--bootstrap` on the first. */
  readonly commonFlags?: readonly string[];
  /** False: the test starts the nodes. */
  readonly isStarted?: boolean;
  /** Registers a cleanup that runs however the owner ends. */
  readonly defer: (end: () => Promise<void>) => void;
}

/** One server process, which can be stopped and restarted with the same port and directory. */
export class Member {
  readonly name: string;
  readonly client: HttpClient;
  readonly logPath: string;
  /** A test that damages the store sets this. */
  expectsDamage = false;
  #command: readonly string[];
  readonly #place: NodeEnvironment;
  #process: ManagedProcess | undefined;
  /** Whether the current or last process was stopped on purpose. */
  #told = false;

  constructor(
    name: string,
    port: number,
    logPath: string,
    command: readonly string[],
    ca?: Buffer,
    place: NodeEnvironment = {},
  ) {
    this.name = name;
    this.client = new HttpClient(name, port, ca, place.host);
    this.logPath = logPath;
    this.#command = [...(place.prefix ?? []), ...command];
    this.#place = place;
  }

  get process(): ManagedProcess {
    if (this.#process === undefined) throw new Error(`${this.name} was never started`);
    return this.#process;
  }

  get running(): boolean {
    return this.#process?.running === true;
  }

  start(): ManagedProcess {
    if (this.running) return this.process;
    this.#told = false;
    const { environment: own = {} } = this.#place;
    const environment = { ...own, NODE_OPTIONS: nodeOptions.concat(own["NODE_OPTIONS"] ?? []).join(" ") };
    const { logPath } = this;
    this.#process = new ManagedProcess({ command: this.#command, environment, logPath, stopPipe: true });
    return this.#process;
  }

  /** Uses another build's command from the next start on. */
  useBuild(main: string): void {
    const [node = "", , ...rest] = this.#command;
    this.#command = [node, main, ...rest];
  }

  async kill(): Promise<void> {
    this.#told = true;
    if (this.running) await this.process.kill();
  }

  /** Sends SIGTERM, on which the node transfers its leaderships. Resolves once it has exited. */
  async terminate(): Promise<Exit> {
    this.#told = true;
    this.process.signal("SIGTERM");
    return await this.process.exited;
  }

  /** Describes the exit if the process exited without being stopped. */
  get unexpectedExit(): string | undefined {
    if (this.#process === undefined || this.running || this.#told) return undefined;
    const { code, signal } = this.#process.exit ?? { code: null, signal: null };
    return `${this.name} exited unexpectedly (${signal ?? code}): ${this.process.logTail}`;
  }

  /** Describes damage that no test has caused. The node repairs it, so only its log shows it afterwards. */
  get unexpectedDamage(): string | undefined {
    if (this.expectsDamage || !existsSync(this.logPath)) return undefined;
    const lines = readFileSync(this.logPath, "utf8").split("\n");
    const report = lines.find((line) => line.includes('"msg":"the store is damaged"'));
    return report === undefined ? undefined : `${this.name} found damage: ${report}`;
  }

  /** The value of a metric's first series, or 0 if it has none. */
  async metric(name: string): Promise<number> {
    const page = (await this.client.call("GET", "/metrics")).body.toString();
    return Number(new RegExp(`^${name}(?:\\{[^}]*\\})? ([0-9.e+]+)`, "m").exec(page)?.[1] ?? 0);
  }

  /** Waits until the node has joined, has loaded its routes, and its groups have leaders. */
  async untilReady(): Promise<void> {
    await until(`${this.name} is ready`, async () => {
      if (!this.running) return { exit: this.process.exit };
      return (await this.client.call("GET", "/readyz")).status === 200;
    }).then((answer) => {
      if (answer !== true) throw new Error(`${this.name} exited: ${this.process.logTail}`);
    });
  }
}

/** A cluster of real node processes and a real nats-server. Each can be stopped and restarted. */
export class Cluster {
  readonly folder: string;
  readonly name = "it";
  readonly members: Member[];
  readonly nats: NatsServer;
  readonly initialShards: number;
  readonly #main: string;
  readonly #firstPort: number;
  readonly #routers: Member[] = [];
  readonly #environmentOf: (name: string) => NodeEnvironment;

  private constructor(options: ClusterOptions, nats: NatsServer, firstPort: number) {
    this.folder = options.folder;
    this.nats = nats;
    this.#main = options.main ?? kvorumMain;
    this.initialShards = options.shards ?? 16;
    this.#firstPort = firstPort;
    this.#environmentOf = options.environmentOf ?? (() => ({}));
    const count = options.nodes ?? 3;
    const replicas = options.replicas === undefined ? [] : ["--replicas", `${options.replicas}`];
    const partition = options.partition === undefined ? [] : ["--partition", options.partition];
    const history = options.hasHistory === false ? ["--history", "off"] : [];
    const bootstrap = [
      "--bootstrap",
      "--shards",
      `${this.initialShards}`,
      ...replicas,
      ...partition,
      ...history,
    ];
    this.members = Array.from({ length: count }, (_, i) =>
      this.node(`n${i + 1}`, options.commonFlags ?? (i === 0 ? bootstrap : [])),
    );
  }

  /** Starts NATS and all nodes without waiting for them. */
  static async start(options: ClusterOptions): Promise<Cluster> {
    assertBuilt();
    const storeDir = join(options.folder, "nats");
    mkdirSync(storeDir, { recursive: true });
    const count = options.nodes ?? 3;
    // Two more for nodes and routers that a test adds.
    const firstPort = await freePorts(count + 3);
    const nats = await startNatsServer({
      port: firstPort + count + 2,
      storeDir,
      maxPendingBytes,
      ...(options.natsConfiguration === undefined ? {} : { configuration: options.natsConfiguration }),
    });
    const cluster = new Cluster(options, nats, firstPort);
    options.defer(() => cluster.end());
    if (options.isStarted !== false) for (const member of cluster.members) member.start();
    return cluster;
  }

  /** Starts a cluster and waits until every shard has a leader and all its replicas. */
  static async startHealthy(options: ClusterOptions): Promise<Cluster> {
    const cluster = await Cluster.start(options);
    await cluster.untilHealthy();
    return cluster;
  }

  /** Creates node `n{i}` with its port and directory, but does not start it. */
  node(name: string, flags: readonly string[] = [], folder: string = name): Member {
    const data = join(this.folder, folder);
    const port = this.#firstPort + Number(name.slice(1)) - 1;
    const place = this.#environmentOf(name);
    const command = [
      ...[process.execPath, this.#main, "node", "--name", name, "--data", data],
      ...[...this.#common(port, place), ...flags],
    ];
    return new Member(name, port, join(this.folder, `${folder}.log`), command, undefined, place);
  }

  /** Starts the next node and waits until it is ready. Two ports are reserved for added nodes or routers. */
  async add(): Promise<Member> {
    const member = this.node(`n${this.members.length + 1}`);
    this.members.push(member);
    member.start();
    await member.untilReady();
    return member;
  }

  /** Creates a stateless router. The caller starts it, and it stops with the cluster. */
  router(number: 1 | 2, flags: readonly string[] = [], place: NodeEnvironment = {}): Member {
    const name = `router${number}`;
    const port = this.#firstPort + this.members.length + number - 1;
    const log = join(this.folder, `${name}.log`);
    const command = [process.execPath, this.#main, "router", ...this.#common(port, place), ...flags];
    const router = new Member(name, port, log, command, undefined, place);
    this.#routers.push(router);
    return router;
  }

  #common(port: number, place: NodeEnvironment = {}): string[] {
    const { host = "127.0.0.1", nats = this.nats.url } = place;
    return [
      ...(place.host === undefined ? [] : ["--insecure"]),
      ...["--cluster", this.name, "--nats", nats, "--http", `${host}:${port}`],
      "--nats-max-pending",
      `${maxPendingBytes}`,
    ];
  }

  member(name: string): Member {
    const member = this.members.find((one) => one.name === name);
    if (member === undefined) throw new Error(`no node ${name}`);
    return member;
  }

  get clients(): readonly HttpClient[] {
    return this.members.map(({ client }) => client);
  }

  /** The clients of the running nodes. */
  get hosts(): readonly HttpClient[] {
    return this.members.filter(({ running }) => running).map(({ client }) => client);
  }

  /** @throws Error if a node has exited by itself */
  assertAlive(): void {
    for (const { unexpectedExit } of this.members)
      if (unexpectedExit !== undefined) throw new Error(unexpectedExit);
  }

  /** The shards, as listed by any running node. */
  async shards(): Promise<readonly ShardView[]> {
    const running = this.members.filter((member) => member.running);
    for (const { client } of running.slice(0, -1)) {
      try {
        return await shardsOf(client);
      } catch {
        // Try the next node.
      }
    }
    const last = running.at(-1);
    if (last === undefined) throw new Error("no node is running");
    return await shardsOf(last.client);
  }

  /** Waits until all nodes are ready, every shard has a leader, and all followers have caught up. */
  async untilHealthy(tolerance?: Tolerance): Promise<readonly ShardView[]> {
    await Promise.all(this.members.map((member) => member.untilReady()));
    return await this.untilCaughtUp(tolerance);
  }

  /** Waits until every shard has a leader and all followers have caught up. */
  async untilCaughtUp(tolerance?: Tolerance): Promise<readonly ShardView[]> {
    return await until("all shards have caught up", async () => {
      const shards = await this.shards();
      if (shards.length >= this.initialShards && isCaughtUp(shards, tolerance)) return shards;
      throw new Error(describeLack(shards, this.initialShards, tolerance));
    });
  }

  /** `kill -9` of NATS and all nodes. */
  async killAll(): Promise<void> {
    await Promise.all([...this.members.map((member) => member.kill()), this.nats.kill()]);
  }

  /** @throws Error if a node or router had exited by itself, or has found unexpected damage */
  async end(): Promise<void> {
    const all = [...this.members, ...this.#routers];
    const failures = all.flatMap((member) => member.unexpectedExit ?? member.unexpectedDamage ?? []);
    for (const { client } of all) client.close();
    await Promise.all(all.map((member) => member.kill()));
    await this.nats.stop();
    if (failures.length > 0) throw new Error(failures.join("\n"));
  }
}

function describeLack(shards: readonly ShardView[], wanted: number, tolerance?: Tolerance): string {
  const lacking = shards.filter((shard) => !isCaughtUp([shard], tolerance));
  const [first] = lacking;
  const example = first === undefined ? "" : `, such as ${JSON.stringify(first)}`;
  return `${shards.length} of ${wanted} shards, ${lacking.length} not caught up${example}`;
}
