/**
 * Runs the nodes of `kvorum host`.
 * @module
 */
import type { EventEmitter } from "node:events";
import type { Logger } from "#runtime";
import { stopSignalHandler } from "../stop-signals.ts";
import { hasFailed, type NodeExit } from "./node-process.ts";
import { type Launcher, type SupervisedNode, Supervisor } from "./supervisor.ts";

export interface HostDependencies extends Launcher {
  readonly signals: Pick<EventEmitter, "on" | "off">;
  readonly logger: Logger;
  /** A node that exits with this code is not restarted. */
  readonly permanentExitCode: number | undefined;
}

/** A node exits by itself within ten seconds of a signal. */
const stopLimitMs = 11_000;

/**
 * A node that exits is restarted, and the others keep serving. The host gives up only if it can do nothing
 * useful: every node fails at start-up or permanently, or the node that is to create the cluster does.
 */
export class HostSupervisor {
  readonly #nodes: readonly SupervisedNode[];
  readonly #deps: HostDependencies;
  readonly #supervisor: Supervisor;
  /** The nodes that have been launched, by name. */
  readonly #states = new Map<string, "starting" | "failed-to-start" | "started">();
  readonly #failedPermanently = new Set<string>();
  /** Resolves with the failure, if any. */
  readonly #end = Promise.withResolvers<string | undefined>();

  constructor(nodes: readonly SupervisedNode[], deps: HostDependencies) {
    this.#nodes = nodes;
    this.#deps = deps;
    this.#supervisor = new Supervisor(deps, {
      onLaunched: (node, pid) => deps.logger.info({ node, pid }, "started a node process"),
      onStarted: (name) => this.#onStarted(name),
      onExit: (exit, restartInMs) => this.#onExit(exit, restartInMs),
    });
  }

  /** Whether every launched node has failed permanently, so that a restart of the host is useless. */
  get hasFailedPermanently(): boolean {
    return this.#failedPermanently.size === this.#states.size;
  }

  /**
   * Runs until a signal or a failure, and until all nodes have exited.
   * @returns the failure, if any
   */
  async run(): Promise<string | undefined> {
    const { signals } = this.#deps;
    // Killing the nodes loses no acknowledged write.
    const onStop = stopSignalHandler(
      () => this.#end.resolve(undefined),
      () => this.#supervisor.signalAll("SIGKILL"),
    );
    const onReload = (): void => this.#supervisor.signalAll("SIGHUP");
    const handlers = Object.entries({ SIGINT: onStop, SIGTERM: onStop, SIGHUP: onReload });
    for (const [signal, handler] of handlers) signals.on(signal, handler);
    // The others wait for a new cluster, so that they cannot join an existing one of the same name (R30).
    const founder = this.#nodes.find(({ bootstrapFlags }) => bootstrapFlags.length > 0);
    this.#launch(founder === undefined ? this.#nodes : [founder]);
    const failure = await this.#end.promise;
    const unclean = await this.#stop();
    for (const [signal, handler] of handlers) signals.off(signal, handler);
    return failure ?? (unclean.length === 0 ? undefined : `${unclean.join(", ")} did not stop cleanly`);
  }

  #launch(nodes: readonly SupervisedNode[]): void {
    for (const node of nodes) {
      this.#states.set(node.name, "starting");
      this.#supervisor.add(node);
    }
  }

  #onStarted(name: string): void {
    this.#states.set(name, "started");
    this.#launch(this.#nodes.filter((node) => !this.#states.has(node.name)));
    if ([...this.#states.values()].every((state) => state === "started"))
      this.#deps.logger.info({ nodes: this.#nodes.length }, "all nodes have started");
  }

  /** @returns whether to restart the node */
  #onExit(exit: NodeExit, restartInMs: number): boolean {
    const { logger, permanentExitCode } = this.#deps;
    const { name, code, signal, lastErrors } = exit;
    if (hasFailed(exit) && this.#states.get(name) === "starting") this.#states.set(name, "failed-to-start");
    if (code === permanentExitCode) this.#failedPermanently.add(name);
    if ([...this.#states.values()].every((state) => state === "failed-to-start")) {
      const who = this.#states.size === 1 ? `${name} could not start` : "no node could start";
      this.#end.resolve(`${who}: ${lastErrors[0] ?? "see the messages above"}`);
      return false;
    }
    if (code === permanentExitCode) {
      logger.error({ node: name, code }, "a node failed permanently, and is not restarted");
      if (this.hasFailedPermanently)
        this.#end.resolve("every node has failed permanently: see the messages above");
      return false;
    }
    logger.error({ node: name, code, signal, restartInMs }, "a node exited");
    return true;
  }

  /**
   * The nodes transfer their leaderships to other hosts and exit (R35).
   * @returns those that failed to
   */
  async #stop(): Promise<readonly string[]> {
    const exits = await this.#supervisor.stop({ limitMs: stopLimitMs, handOver: true });
    // A node that is still loading its code has no signal handler yet, and nothing to clean up.
    return exits.filter(({ code, signal }) => code !== 0 && signal !== "SIGTERM").map(({ name }) => name);
  }
}
