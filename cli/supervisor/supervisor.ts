/**
 * Starts, restarts and stops the node processes of `kvorum dev` and `kvorum host`.
 * @module
 */
import { type Backoff, backoffMs } from "#client/shared";
import { type NodeExit, NodeProcess, nodeEnvironment, type StopOptions } from "./node-process.ts";

export interface SupervisedNode {
  readonly name: string;
  /** The flags of `kvorum node`. */
  readonly flags: readonly string[];
  /** Further flags, for as long as the node has not started. */
  readonly bootstrapFlags: readonly string[];
  /** Receives its output. By default, that goes to this process's stderr. */
  readonly logPath?: string;
}

/** How a node process is launched. */
export interface Launcher {
  /** Program and first arguments of the `kvorum` command. */
  readonly kvorum: readonly string[];
  readonly environment: Readonly<Record<string, string | undefined>>;
}

/** What differs between the commands: their messages, and when they give up. */
export interface Policy {
  onLaunched(name: string, pid: number | undefined, isRestart: boolean): void;
  /** The node has joined its cluster and is listening, for the first time. */
  onStarted?(name: string): void;
  /** @returns whether to restart the node, after `restartInMs` */
  onExit(exit: NodeExit, restartInMs: number): boolean;
}

export const restartBackoff: Backoff = { minMs: 2000, maxMs: 30_000 };
/** A node that has run for longer is not crashing at its start. */
const stableAfterMs = 5000;

/** Exponential backoff for a node that keeps crashing at start. One that ran a while gets the least delay. */
export function restartDelayMs(livedMs: number, consecutiveExits: number): number {
  return backoffMs(restartBackoff, livedMs > stableAfterMs ? 0 : consecutiveExits - 1);
}

interface Member {
  readonly node: SupervisedNode;
  process: NodeProcess | undefined;
  restart: NodeJS.Timeout | undefined;
  hasStarted: boolean;
  consecutiveExits: number;
}

/** The policy is not called after `stop`. */
export class Supervisor {
  readonly #launcher: Launcher;
  readonly #policy: Policy;
  readonly #members: Member[] = [];
  #isStopping = false;

  constructor(launcher: Launcher, policy: Policy) {
    this.#launcher = launcher;
    this.#policy = policy;
  }

  /** Launches a node, and supervises it from now on. */
  add(node: SupervisedNode): void {
    const member = { node, process: undefined, restart: undefined, hasStarted: false, consecutiveExits: 0 };
    this.#members.push(member);
    this.#launch(member);
  }

  /** Cancels the pending restart of a node that has exited. */
  cancelRestart(name: string): void {
    clearTimeout(this.#members.find(({ node }) => node.name === name)?.restart);
  }

  signalAll(signal: NodeJS.Signals): void {
    for (const { process } of this.#members) process?.kill(signal);
  }

  /**
   * Stops all nodes at once.
   * @returns the exits of those that were running
   */
  async stop(options: StopOptions): Promise<readonly NodeExit[]> {
    this.#isStopping = true;
    for (const { restart } of this.#members) clearTimeout(restart);
    const exits = await Promise.all(this.#members.map(({ process }) => process?.stop(options)));
    return exits.filter((exit) => exit !== undefined);
  }

  #launch(member: Member): void {
    const { name, flags, bootstrapFlags, logPath } = member.node;
    const isRestart = member.process !== undefined;
    member.process = new NodeProcess({
      name,
      // A restart must not create a second cluster if it finds the directory empty (R30).
      command: [...this.#launcher.kvorum, "node", ...(member.hasStarted ? [] : bootstrapFlags), ...flags],
      environment: nodeEnvironment(this.#launcher.environment),
      logPath,
      onStarted: () => this.#onStarted(member),
      onExit: (exit) => this.#onExit(member, exit),
    });
    member.process.start();
    this.#policy.onLaunched(name, member.process.pid, isRestart);
  }

  #onStarted(member: Member): void {
    if (this.#isStopping || member.hasStarted) return;
    member.hasStarted = true;
    this.#policy.onStarted?.(member.node.name);
  }

  #onExit(member: Member, exit: NodeExit): void {
    if (this.#isStopping) return;
    member.consecutiveExits = exit.livedMs > stableAfterMs ? 1 : member.consecutiveExits + 1;
    const delayMs = restartDelayMs(exit.livedMs, member.consecutiveExits);
    if (this.#policy.onExit(exit, delayMs)) member.restart = setTimeout(() => this.#launch(member), delayMs);
  }
}
