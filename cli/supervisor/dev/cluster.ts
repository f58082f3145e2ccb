/**
 * Runs the cluster of `kvorum dev`: one nats-server, the nodes, and the user's program.
 * @module
 */
import type { EventEmitter } from "node:events";
import { existsSync, mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve as resolvePath } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { memoryFlags } from "../../machine/memory.ts";
import { portsInUse } from "../../machine/ports.ts";
import { stopSignalHandler } from "../../stop-signals.ts";
import { hasFailed, type NodeExit } from "../node-process.ts";
import { type Launcher, type SupervisedNode, Supervisor } from "../supervisor.ts";
import { type Marker, natsTokenPath, nodePaths, readMarker, rotateLog, wipe, writeMarker } from "./data.ts";
import { DevFailure } from "./failure.ts";
import { DevNats, maxPendingBytes, type NatsDependencies } from "./nats.ts";
import { type DevPlan, type DevSpec, devClusterName, planDev } from "./plan.ts";
import { Program } from "./program.ts";
import { checkReady, httpFetch, isUnknownNode, readyPollMs } from "./ready.ts";

export interface DevOptions {
  readonly spec: DevSpec;
  /** Absent: a temporary directory, removed at the end. */
  readonly dataDir?: string;
  /** Removes earlier data first. */
  readonly fresh: boolean;
  /** Restarts processes that exit. */
  readonly restart: boolean;
  /** A program to run once the cluster is ready. The cluster stops when it exits. */
  readonly command: readonly string[];
  /** The memory budget of each node. By default the nodes share the machine. */
  readonly memoryBytes?: number;
  /** Flags for the key history of a new cluster. */
  readonly historyFlags: readonly string[];
  /** Flags for every node. */
  readonly nodeFlags: readonly string[];
  /** Flags for node 1 only, because a port can be bound only once. */
  readonly firstNodeFlags: readonly string[];
  /** The bearer token, if the cluster requires one. */
  readonly token?: string;
}

export interface DevDependencies extends Launcher, NatsDependencies {
  readonly signals: Pick<EventEmitter, "on" | "off">;
  /** Exits the process immediately. */
  readonly exitNow: (code: number) => void;
}

const stopSignals = ["SIGINT", "SIGTERM", "SIGHUP"];
const requestPollMs = 1_000;
const waitingNoteMs = 30_000;
/** A clean shutdown takes at most nine seconds. */
const nodeStopLimitMs = 9500;

/**
 * Runs the cluster until it is stopped.
 * @returns the exit code
 */
export async function runDev(options: DevOptions, deps: DevDependencies): Promise<number> {
  const temporary = options.dataDir === undefined ? mkdtempSync(join(tmpdir(), "kvorum-dev-")) : undefined;
  try {
    const directory = resolvePath(options.dataDir ?? temporary ?? ".");
    const existing = readMarker(directory);
    const plan = planDev(options.spec, options.fresh ? undefined : existing);
    await checkPortsFree(plan);
    if (options.fresh) wipe(directory);
    const marker: Marker = {
      format: 1,
      nodes: plan.nodes,
      shards: plan.shards,
      replicas: plan.replicas,
      raisesReplicas: plan.raisesReplicas,
      partition: plan.partition,
      bootstrapped: !options.fresh && existing?.bootstrapped === true,
      pid: process.pid,
      removed: options.fresh ? [] : (existing?.removed ?? []),
    };
    mkdirSync(directory, { recursive: true, mode: 0o700 });
    writeMarker(directory, marker);
    return await new DevCluster(options, deps, plan, directory, marker).run();
  } finally {
    if (temporary !== undefined) rmSync(temporary, { recursive: true, force: true });
  }
}

async function checkPortsFree(plan: DevPlan): Promise<void> {
  const http = Array.from({ length: plan.nodes }, (_, at) => plan.httpPort + at);
  const used = await portsInUse([...http, plan.natsPort]);
  if (used.length === 0) return;
  const flag = used.every((port) => port === plan.natsPort) ? "--nats-port" : "--http-port";
  const [noun, verb] = used.length === 1 ? ["port", "is"] : ["ports", "are"];
  throw new DevFailure(
    `${noun} ${used.join(", ")} on 127.0.0.1 ${verb} in use, perhaps by another cluster: stop it, or pass another ${flag}`,
  );
}

function bootstrapFlagsOf(plan: DevPlan, { historyFlags }: DevOptions): string[] {
  const { shards, replicas, partition, prefersRange, isClosed } = plan;
  return [
    "--bootstrap",
    ...(prefersRange === true ? [] : ["--shards", `${shards}`, "--partition", partition]),
    "--replicas",
    `${replicas}`,
    ...historyFlags,
    ...(isClosed === true ? ["--start-closed"] : []),
  ];
}

class DevCluster {
  readonly #options: DevOptions;
  readonly #deps: DevDependencies;
  readonly #plan: DevPlan;
  readonly #directory: string;
  readonly #supervisor: Supervisor;
  /** The nodes' URLs, by name. */
  readonly #urls = new Map<string, string>();
  #marker: Marker;
  #nats: DevNats | undefined;
  #program: Program | undefined;
  #requestTimer: NodeJS.Timeout | undefined;
  #phase: "starting" | "ready" | "stopping" = "starting";
  /** Stops the cluster with an exit code. */
  readonly #exitCode = Promise.withResolvers<number>();

  constructor(options: DevOptions, deps: DevDependencies, plan: DevPlan, directory: string, marker: Marker) {
    this.#options = options;
    this.#deps = deps;
    this.#plan = plan;
    this.#directory = directory;
    this.#marker = marker;
    this.#supervisor = new Supervisor(deps, {
      onLaunched: (name, pid, isRestart) => {
        if (isRestart) deps.print(`${name} restarted, process id ${pid}`);
      },
      onExit: (exit) => this.#onExit(exit),
    });
  }

  async run(): Promise<number> {
    const onSignal = stopSignalHandler(
      () => this.#exitCode.resolve(0),
      () => this.#kill(),
    );
    for (const signal of stopSignals) this.#deps.signals.on(signal, onSignal);
    try {
      await this.#start();
      void this.#untilReady();
      return await this.#exitCode.promise;
    } finally {
      await this.#stop();
      for (const signal of stopSignals) this.#deps.signals.off(signal, onSignal);
    }
  }

  /** All nodes start at once, because no other cluster can be on this NATS server. */
  async #start(): Promise<void> {
    for (const note of this.#plan.notes) this.#deps.print(note);
    this.#nats = await DevNats.start(this.#plan.natsPort, this.#directory, this.#deps);
    this.#nats.watch({ restart: this.#options.restart });
    for (let number = 1; number <= this.#plan.nodes; number++) this.#addNode(number, this.#nats.url);
  }

  /** Starts the next node if `kvorum dev add` has requested it. */
  #addRequestedNode(): void {
    const number = this.#marker.nodes + 1;
    const name = `n${number}`;
    if (this.#nats === undefined || !existsSync(nodePaths(this.#directory, name).startRequest)) return;
    this.#record({ nodes: number });
    this.#addNode(number, this.#nats.url);
    this.#deps.print(`added  ${name} ${this.#urls.get(name)}`);
  }

  /** A node that an operator has removed from the cluster would fail at every start. */
  async #forgetIfRemoved(name: string): Promise<void> {
    const isRemoved = await isUnknownNode(name, this.#urls.values(), httpFetch(this.#options.token));
    if (!isRemoved || this.#phase === "stopping") return;
    this.#supervisor.cancelRestart(name);
    this.#urls.delete(name);
    this.#record({ removed: [...new Set(this.#marker.removed).add(name)] });
    this.#deps.print(`${name} is not a member of the cluster, and will not start again`);
  }

  #record(change: Partial<Marker>): void {
    this.#marker = { ...this.#marker, ...change };
    writeMarker(this.#directory, this.#marker);
  }

  #addNode(number: number, natsUrl: string): void {
    const name = `n${number}`;
    if (this.#marker.removed?.includes(name)) return;
    const isFirst = number === 1;
    const address = `127.0.0.1:${this.#plan.httpPort + number - 1}`;
    const paths = nodePaths(this.#directory, name);
    const own = {
      "--name": name,
      "--cluster": devClusterName,
      "--nats": natsUrl,
      "--nats-token-file": natsTokenPath(this.#directory),
      "--data": paths.data,
      "--http": address,
      "--nats-max-pending": `${maxPendingBytes}`,
    };
    const node: SupervisedNode = {
      name,
      flags: [
        ...Object.entries(own).flat(),
        ...(number === 3 && this.#plan.raisesReplicas ? ["--raise-replicas"] : []),
        ...memoryFlags(this.#options.memoryBytes, this.#marker.nodes),
        ...this.#options.nodeFlags,
        ...(isFirst ? this.#options.firstNodeFlags : []),
      ],
      bootstrapFlags:
        isFirst && !this.#marker.bootstrapped ? bootstrapFlagsOf(this.#plan, this.#options) : [],
      logPath: paths.log,
    };
    rotateLog(paths.log);
    this.#urls.set(name, `http://${address}`);
    this.#supervisor.add(node);
  }

  /** @returns whether to restart the node */
  #onExit(exit: NodeExit): boolean {
    if (this.#phase === "stopping") return false;
    const how = exit.signal === null ? `exited with code ${exit.code}` : `was killed by ${exit.signal}`;
    this.#deps.print(`${exit.name} ${how}`);
    for (const line of exit.lastErrors) this.#deps.print(`${exit.name}: ${line}`);
    // A node that exits with an error before the cluster is ready would fail again.
    if (this.#phase === "starting" && hasFailed(exit)) {
      this.#exitCode.resolve(1);
      return false;
    }
    if (hasFailed(exit)) void this.#forgetIfRemoved(exit.name);
    return this.#options.restart;
  }

  async #untilReady(): Promise<void> {
    const fetch = httpFetch(this.#options.token);
    const shards = this.#marker.bootstrapped ? 1 : this.#plan.shards;
    let noteMs = performance.now() + waitingNoteMs;
    while (this.#phase === "starting") {
      const { ready, missing } = await checkReady(this.#urls, shards, fetch);
      if (ready) return this.#onReady();
      if (performance.now() > noteMs) {
        this.#deps.print(`still waiting: ${missing} (logs: ${join(this.#directory, "logs")})`);
        noteMs = performance.now() + waitingNoteMs;
      }
      await sleep(readyPollMs);
    }
  }

  #onReady(): void {
    if (this.#phase === "stopping") return;
    this.#phase = "ready";
    this.#record({ bootstrapped: true, httpPort: this.#plan.httpPort });
    this.#requestTimer = setInterval(() => this.#addRequestedNode(), requestPollMs);
    const urls = [...this.#urls.values()];
    const [first = ""] = urls;
    this.#deps.print(`ready  ${urls.join(" ")}`);
    if (this.#plan.isClosed === true)
      this.#deps.print("  closed to clients until kvorum rebuild or kvorum open");
    if (this.#options.command.length > 0) {
      this.#runProgram(urls);
      return;
    }
    this.#deps.print(`  dashboard  ${first}/`);
    this.#deps.print(`  write      curl -X PUT -H 'Content-Type: text/plain' -d hi ${first}/v1/kv/a`);
    this.#deps.print(`  read       curl ${urls.at(-1)}/v1/kv/a`);
  }

  #runProgram(urls: readonly string[]): void {
    const token = this.#options.token === undefined ? {} : { KVORUM_TOKEN: this.#options.token };
    const environment = { ...this.#deps.environment, ...token, KVORUM_URL: urls.join(",") };
    this.#program = new Program(this.#options.command, environment, this.#deps.print);
    void this.#program.exitCode.then((code) => this.#exitCode.resolve(code));
  }

  #kill(): void {
    this.#supervisor.signalAll("SIGKILL");
    this.#deps.exitNow(1);
  }

  /**
   * Stops the user's program first, because its clean-up may need the cluster. Then all nodes stop at once,
   * without leader transfer, and then NATS (R35).
   */
  async #stop(): Promise<void> {
    this.#phase = "stopping";
    clearInterval(this.#requestTimer);
    this.#nats?.unwatch();
    await this.#program?.stop();
    await this.#supervisor.stop({ limitMs: nodeStopLimitMs, handOver: false });
    await this.#nats?.stop();
    this.#record({ pid: 0 });
  }
}
