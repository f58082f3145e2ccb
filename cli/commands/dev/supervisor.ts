/**
 * The supervisor of `kvorum dev`: starts, monitors, restarts and stops one nats-server and N node processes.
 * @module
 */

import { type ChildProcess, spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import type { EventEmitter } from "node:events";
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { constants, tmpdir } from "node:os";
import { join, resolve as resolvePath } from "node:path";
import { sameSignalMs } from "../server/lifecycle.ts";
import { memoryFlags } from "../server/memory.ts";
import { type NodeExit, NodeProcess, nodeEnvironment } from "./child.ts";
import {
  type Marker,
  natsFolder,
  natsTokenPath,
  nodePaths,
  readMarker,
  rotateLog,
  wipe,
  writeMarker,
  writeSecret,
} from "./data.ts";
import { DevFailure } from "./failure.ts";
import { type DevPlan, type DevSpec, planDev, restartDelayMs } from "./plan.ts";
import { portsInUse } from "./ports.ts";
import { checkReady, httpFetch } from "./ready.ts";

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
  /** Flags for every node. */
  readonly nodeFlags: readonly string[];
  /** Flags for node 1 only, because a port can be bound only once. */
  readonly firstNodeFlags: readonly string[];
  /** The bearer token, if the cluster requires one. */
  readonly token?: string;
}

/** A nats-server that can be restarted on the same port, and that never outlives this process. */
export interface ManagedNats {
  readonly url: string;
  /** undefined while it does not run. */
  readonly pid: number | undefined;
  restart(): Promise<void>;
  stop(): Promise<void>;
}

export interface DevDependencies {
  /** Program and first arguments of the `kvorum` command. */
  readonly kvorum: readonly string[];
  readonly environment: Readonly<Record<string, string | undefined>>;
  readonly signals: Pick<EventEmitter, "on" | "off">;
  readonly startNats: (options: {
    readonly port: number;
    readonly storeDir: string;
    readonly maxPendingBytes: number;
    readonly configuration: string;
  }) => Promise<ManagedNats>;
  readonly print: (line: string) => void;
  /** Exits the process immediately. */
  readonly exitNow: (code: number) => void;
}

const clusterName = "dev";
/** nats-server and the nodes must agree on this limit (R28). */
const maxPendingBytes = 256 * 2 ** 20;
const pollMs = 100;
const waitingNoteMs = 30_000;
/** A clean shutdown takes at most nine seconds. */
const nodeStopLimitMs = 9500;
const commandStopLimitMs = 3000;

/** Runs the cluster until it is stopped. @returns the exit code */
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
      partition: plan.partition,
      bootstrapped: !options.fresh && existing?.bootstrapped === true,
      pid: process.pid,
    };
    mkdirSync(directory, { recursive: true });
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
  throw new DevFailure(
    `port ${used.join(", ")} on 127.0.0.1 is in use, perhaps by another cluster: stop it, or pass another ${flag}`,
  );
}

interface Member {
  readonly name: string;
  readonly url: string;
  readonly process: NodeProcess;
  consecutiveExits: number;
}

class DevCluster {
  readonly #options: DevOptions;
  readonly #deps: DevDependencies;
  readonly #plan: DevPlan;
  readonly #directory: string;
  #marker: Marker;
  #members: readonly Member[] = [];
  #nats: ManagedNats | undefined;
  readonly #timers: Set<NodeJS.Timeout> = new Set();
  #command: ChildProcess | undefined;
  #wasReady = false;
  #stopping = false;
  #firstSignalMs: number | undefined;
  /** Resolves with the exit code when the cluster is to stop. */
  readonly #ended: Promise<number>;
  #end: (code: number) => void = () => {};

  constructor(options: DevOptions, deps: DevDependencies, plan: DevPlan, directory: string, marker: Marker) {
    this.#options = options;
    this.#deps = deps;
    this.#plan = plan;
    this.#directory = directory;
    this.#marker = marker;
    this.#ended = new Promise((resolve) => {
      this.#end = resolve;
    });
  }

  async run(): Promise<number> {
    const onSignal = (): void => this.#onSignal();
    for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) this.#deps.signals.on(signal, onSignal);
    try {
      await this.#start();
      void this.#untilReady();
      return await this.#ended;
    } finally {
      await this.#stop();
      for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) this.#deps.signals.off(signal, onSignal);
    }
  }

  async #start(): Promise<void> {
    for (const note of this.#plan.notes) this.#deps.print(note);
    const nats = await this.#startNats();
    this.#nats = nats;
    this.#watchNats(nats);
    this.#members = Array.from({ length: this.#plan.nodes }, (_, at) => this.#member(at + 1, nats.url));
    for (const member of this.#members) member.process.start();
  }

  async #startNats(): Promise<ManagedNats> {
    const storeDir = natsFolder(this.#directory);
    // Other local users can reach the port, so NATS requires a token. It is new for each run, and only this
    // user can read it.
    const token = randomBytes(32).toString("hex");
    writeSecret(natsTokenPath(this.#directory), token);
    const configuration = `authorization { token: "${token}" }`;
    try {
      return await this.#deps.startNats({
        port: this.#plan.natsPort,
        storeDir,
        maxPendingBytes,
        configuration,
      });
    } catch (error) {
      throw new DevFailure(error instanceof Error ? error.message : String(error));
    }
  }

  #member(number: number, natsUrl: string): Member {
    const name = `n${number}`;
    const port = this.#plan.httpPort + number - 1;
    const paths = nodePaths(this.#directory, name);
    rotateLog(paths.log);
    const { shards, replicas, partition, prefersRange, historyMs, isClosed } = this.#plan;
    const bootstrap = [
      "--bootstrap",
      ...(prefersRange === true ? ["--prefer-range"] : ["--shards", `${shards}`, "--partition", partition]),
      "--replicas",
      `${replicas}`,
      ...(historyMs === undefined ? [] : ["--history", `${historyMs}ms`]),
      ...(isClosed === true ? ["--start-closed"] : []),
    ];
    const flags = {
      "--name": name,
      "--cluster": clusterName,
      "--nats": natsUrl,
      "--nats-token-file": natsTokenPath(this.#directory),
      "--data": paths.data,
      "--http": `127.0.0.1:${port}`,
      "--nats-max-pending": `${maxPendingBytes}`,
    };
    const command = [
      ...this.#deps.kvorum,
      "node",
      ...Object.entries(flags).flat(),
      ...(number === 1 && !this.#marker.bootstrapped ? bootstrap : []),
      ...memoryFlags(this.#options.memoryBytes, this.#plan.nodes),
      ...this.#options.nodeFlags,
      ...(number === 1 ? this.#options.firstNodeFlags : []),
    ];
    const process = new NodeProcess({
      name,
      command,
      environment: nodeEnvironment(this.#deps.environment),
      logPath: paths.log,
      onExit: (exit) => this.#onExit(member, exit),
    });
    const member: Member = { name, url: `http://127.0.0.1:${port}`, process, consecutiveExits: 0 };
    return member;
  }

  #onExit(member: Member, exit: NodeExit): void {
    if (this.#stopping) return;
    const how = exit.signal === null ? `exited with code ${exit.code}` : `was killed by ${exit.signal}`;
    this.#deps.print(`${member.name} ${how}`);
    for (const line of exit.lastErrors) this.#deps.print(`${member.name}: ${line}`);
    // A node that exits with an error before the cluster is ready would fail again.
    if (!this.#wasReady && exit.signal === null && exit.code !== 0) {
      this.#end(1);
      return;
    }
    if (!this.#options.restart) return;
    member.consecutiveExits = exit.livedMs > 5000 ? 1 : member.consecutiveExits + 1;
    this.#later(restartDelayMs(exit.livedMs, member.consecutiveExits), () => {
      member.process.start();
      this.#deps.print(`${member.name} restarted, process id ${member.process.pid}`);
    });
  }

  /** Polls, because `ManagedNats` has no exit event. */
  #watchNats(nats: ManagedNats): void {
    this.#later(pollMs, () => {
      if (nats.pid !== undefined) this.#watchNats(nats);
      else {
        this.#deps.print("nats-server exited");
        if (this.#options.restart)
          this.#later(restartDelayMs(Number.POSITIVE_INFINITY, 1), () => void this.#restartNats(nats));
      }
    });
  }

  async #restartNats(nats: ManagedNats): Promise<void> {
    try {
      await nats.restart();
      this.#deps.print(`nats-server restarted, process id ${nats.pid}`);
    } catch (error) {
      this.#deps.print(error instanceof Error ? error.message : String(error));
    }
    if (!this.#stopping) this.#watchNats(nats);
  }

  async #untilReady(): Promise<void> {
    const urls = new Map(this.#members.map(({ name, url }) => [name, url]));
    const fetch = httpFetch(this.#options.token);
    const shards = this.#marker.bootstrapped ? 1 : this.#plan.shards;
    let noteMs = performance.now() + waitingNoteMs;
    while (!this.#stopping) {
      const { ready, missing } = await checkReady(urls, shards, fetch);
      if (ready) {
        this.#onReady();
        return;
      }
      if (performance.now() > noteMs) {
        this.#deps.print(`still waiting: ${missing} (logs: ${join(this.#directory, "logs")})`);
        noteMs = performance.now() + waitingNoteMs;
      }
      await new Promise<void>((resolve) => this.#later(pollMs, resolve));
    }
  }

  #onReady(): void {
    if (this.#stopping) return;
    this.#wasReady = true;
    this.#marker = { ...this.#marker, bootstrapped: true };
    writeMarker(this.#directory, this.#marker);
    const urls = this.#members.map(({ url }) => url);
    const [first = ""] = urls;
    this.#deps.print(`ready  ${urls.join(" ")}`);
    if (this.#plan.isClosed === true)
      this.#deps.print("  closed to clients until kvorum rebuild or kvorum open");
    if (this.#options.command.length > 0) {
      this.#runCommand(urls);
      return;
    }
    this.#deps.print(`  dashboard  ${first}/`);
    this.#deps.print(`  write      echo hi | curl -T - ${first}/v1/kv/a`);
    this.#deps.print(`  read       curl ${urls.at(-1)}/v1/kv/a`);
  }

  #runCommand(urls: readonly string[]): void {
    const [program = "", ...args] = this.#options.command;
    const token = this.#options.token === undefined ? {} : { KVORUM_TOKEN: this.#options.token };
    const env = { ...this.#deps.environment, ...token, KVORUM_URL: urls.join(",") };
    const child = spawn(program, args, { stdio: "inherit", env });
    this.#command = child;
    child.once("error", (error) => {
      this.#command = undefined;
      this.#deps.print(`${program}: ${error.message}`);
      this.#end(127);
    });
    child.once("exit", (code, signal) => {
      this.#command = undefined;
      this.#end(code ?? 128 + (signal === null ? 0 : constants.signals[signal]));
    });
  }

  /** The user's program is stopped first, because its clean-up may need the cluster. */
  async #stopCommand(): Promise<void> {
    const child = this.#command;
    if (child === undefined) return;
    const exited = new Promise((resolve) => child.once("exit", resolve));
    child.kill("SIGTERM");
    const timer = setTimeout(() => child.kill("SIGKILL"), commandStopLimitMs);
    await exited;
    clearTimeout(timer);
  }

  #onSignal(): void {
    const nowMs = performance.now();
    this.#firstSignalMs ??= nowMs;
    if (nowMs - this.#firstSignalMs <= sameSignalMs) {
      this.#end(0);
      return;
    }
    for (const { process } of this.#members) process.kill();
    this.#deps.exitNow(1);
  }

  /** Stops all nodes at once, without leader transfer, and then NATS (R35). */
  async #stop(): Promise<void> {
    this.#stopping = true;
    for (const timer of this.#timers) clearTimeout(timer);
    await this.#stopCommand();
    await Promise.all(this.#members.map(({ process }) => process.stop(nodeStopLimitMs)));
    await this.#nats?.stop();
    writeMarker(this.#directory, { ...this.#marker, pid: 0 });
  }

  #later(delayMs: number, run: () => void): void {
    if (this.#stopping) return;
    const timer = setTimeout(() => {
      this.#timers.delete(timer);
      run();
    }, delayMs);
    this.#timers.add(timer);
  }
}
