/** The supervisor of `kvorum host`: starts, restarts and stops the node processes of one host. @module */
import type { EventEmitter } from "node:events";
import type { Logger } from "#runtime";
import { type NodeExit, NodeProcess, nodeEnvironment } from "../dev/child.ts";
import { restartDelayMs } from "../dev/plan.ts";
import { sameSignalMs } from "../server/lifecycle.ts";
import type { HostNode } from "./plan.ts";

export interface HostDependencies {
  /** Program and first arguments of the `kvorum` command. */
  readonly kvorum: readonly string[];
  readonly environment: Readonly<Record<string, string | undefined>>;
  readonly signals: Pick<EventEmitter, "on" | "off">;
  readonly logger: Logger;
  /** A node that exits with this code is not restarted. */
  readonly permanentExitCode: number | undefined;
}

/** A node exits by itself within ten seconds of a signal. */
const stopLimitMs = 11_000;

interface Member {
  readonly node: HostNode;
  process: NodeProcess | undefined;
  restart: NodeJS.Timeout | undefined;
  /** It has joined its cluster and served at least once. */
  hasStarted: boolean;
  hasFailed: boolean;
  hasFailedPermanently: boolean;
  consecutiveExits: number;
}

/**
 * A node that exits is restarted, and the others keep serving. The host gives up only if it can do nothing
 * useful: every node fails at start-up or permanently, or the node that is to create the cluster does.
 */
export class HostSupervisor {
  readonly #deps: HostDependencies;
  readonly #members: readonly Member[];
  #stoppingSinceMs: number | undefined;
  #end: (failure: string | undefined) => void = () => {};

  constructor(nodes: readonly HostNode[], deps: HostDependencies) {
    this.#deps = deps;
    this.#members = nodes.map((node) => ({
      node,
      process: undefined,
      restart: undefined,
      hasStarted: false,
      hasFailed: false,
      hasFailedPermanently: false,
      consecutiveExits: 0,
    }));
  }

  /** Whether every launched node has failed permanently, so that a restart of the host is useless. */
  get hasFailedPermanently(): boolean {
    return this.#members.every(
      ({ process, hasFailedPermanently }) => process === undefined || hasFailedPermanently,
    );
  }

  /** Runs until a signal or a failure, and until all nodes have exited. @returns the failure, if any */
  async run(): Promise<string | undefined> {
    const { signals } = this.#deps;
    const handlers = Object.entries({
      SIGINT: () => this.#onStopSignal(),
      SIGTERM: () => this.#onStopSignal(),
      SIGHUP: () => this.#signalAll("SIGHUP"),
    });
    for (const [signal, handler] of handlers) signals.on(signal, handler);
    const ended = new Promise<string | undefined>((resolve) => {
      this.#end = resolve;
    });
    // The others wait for a new cluster, so that they cannot join an existing one of the same name (R30).
    const founder = this.#members.find(({ node }) => node.bootstrapFlags.length > 0);
    for (const member of founder === undefined ? this.#members : [founder]) this.#start(member);
    const failure = await ended;
    const unclean = await this.#stop();
    for (const [signal, handler] of handlers) signals.off(signal, handler);
    return failure ?? (unclean.length === 0 ? undefined : `${unclean.join(", ")} did not stop cleanly`);
  }

  #start(member: Member): void {
    const { kvorum, environment, logger } = this.#deps;
    const { name, flags, bootstrapFlags } = member.node;
    member.process = new NodeProcess({
      name,
      // A restart must not create a second cluster if it finds the directory empty (R30).
      command: [...kvorum, "node", ...flags, ...(member.hasStarted ? [] : bootstrapFlags)],
      environment: nodeEnvironment(environment),
      onStarted: () => this.#onStarted(member),
      onExit: (exit) => this.#onExit(member, exit),
    });
    member.process.start();
    logger.info({ node: name, pid: member.process.pid }, "started a node process");
  }

  #onStarted(member: Member): void {
    if (this.#stoppingSinceMs !== undefined || member.hasStarted) return;
    member.hasStarted = true;
    for (const other of this.#members) if (other.process === undefined) this.#start(other);
    if (this.#members.every(({ hasStarted }) => hasStarted))
      this.#deps.logger.info({ nodes: this.#members.length }, "all nodes have started");
  }

  #onExit(member: Member, { name, code, signal, livedMs, lastErrors }: NodeExit): void {
    if (this.#stoppingSinceMs !== undefined) return;
    member.hasFailed ||= signal === null && code !== 0;
    member.hasFailedPermanently = code === this.#deps.permanentExitCode;
    const launched = this.#members.filter(({ process }) => process !== undefined);
    if (launched.every(({ hasStarted, hasFailed }) => hasFailed && !hasStarted)) {
      const who = launched.length === 1 ? `${name} could not start` : "no node could start";
      this.#end(`${who}: ${lastErrors[0] ?? "see the messages above"}`);
      return;
    }
    if (member.hasFailedPermanently) {
      this.#deps.logger.error({ node: name, code }, "a node failed permanently, and is not restarted");
      if (this.hasFailedPermanently) this.#end("every node has failed permanently: see the messages above");
      return;
    }
    member.consecutiveExits = livedMs > 5000 ? 1 : member.consecutiveExits + 1;
    const restartInMs = restartDelayMs(livedMs, member.consecutiveExits);
    this.#deps.logger.error({ node: name, code, signal, restartInMs }, "a node exited");
    member.restart = setTimeout(() => this.#start(member), restartInMs);
  }

  /** A second signal kills the nodes. That loses no acknowledged write. */
  #onStopSignal(): void {
    if (this.#stoppingSinceMs === undefined) this.#end(undefined);
    else if (performance.now() - this.#stoppingSinceMs > sameSignalMs) this.#signalAll("SIGKILL");
  }

  #signalAll(signal: NodeJS.Signals): void {
    for (const { process } of this.#members) process?.kill(signal);
  }

  /** The nodes transfer their leaderships to other hosts and exit (R35). @returns those that failed to */
  async #stop(): Promise<readonly string[]> {
    this.#stoppingSinceMs = performance.now();
    for (const { restart } of this.#members) clearTimeout(restart);
    const exits = await Promise.all(
      this.#members.map(({ process }) => process?.stop(stopLimitMs, { handOver: true })),
    );
    // A node that is still loading its code has no signal handler yet, and nothing to clean up.
    return exits.flatMap((exit) =>
      exit === undefined || exit.code === 0 || exit.signal === "SIGTERM" ? [] : exit.name,
    );
  }
}
