/**
 * The upgrade barrier (R141). This build reads what every release has stored, but writes only the formats of
 * `previousClusterVersion` and later. A cluster below that version therefore serves nothing until all of its
 * nodes run this build, and placement has raised the version.
 * @module
 */
import { previousClusterVersion, supportedClusterVersion } from "#proto";
import type { Command } from "./commands.ts";
import type { PlacementState } from "./state.ts";

/** A node with the cluster version that it supports. */
export interface NodeBuild {
  readonly name: string;
  readonly supports: number;
}

/** What the raise of the version needs. Every release applies these commands with the same meaning. */
const commandsBehindBarrier: ReadonlySet<Command["name"]> = new Set([
  "node.refresh",
  "node.liveness",
  "node.delete",
  "cluster.raise",
]);
const namesListedMax = 10;

/** @param supports - of a node in a test, which can stand for an old release and then serves its version */
export function isBehindBarrier(clusterVersion: number, supports: number = supportedClusterVersion): boolean {
  return clusterVersion < Math.min(previousClusterVersion, supports);
}

/**
 * Returns the command to propose behind the barrier, or undefined if it must wait. An older node may not know
 * the audit log, so the record of a change is omitted. Its router stores one after the raise.
 */
export function passBarrier(command: Command): Command | undefined {
  if (command.name === "audit") return command.command && passBarrier(command.command);
  return isNeededForRaise(command.name === "once" ? command.command : command) ? command : undefined;
}

function isNeededForRaise(command: Command): boolean {
  if (command.name !== "config.set") return commandsBehindBarrier.has(command.name);
  // Only a node that is down can be removed, and the cluster serves nothing during that wait.
  return Object.keys(command.changes).every((name) => name === "down_after_ms");
}

/** Why placement rejects changes; undefined unless the cluster is behind the barrier. */
export function barrierOf({ cluster, nodes }: PlacementState, supports: number): string | undefined {
  const version = cluster?.version ?? 1;
  if (!isBehindBarrier(version, supports)) return undefined;
  return barrierText(version, awaitedBuildsText([...nodes.values()]));
}

/** @param awaited - what the raise waits for */
export function barrierText(clusterVersion: number, awaited: string): string {
  return (
    `the cluster is at version ${clusterVersion}, and this build serves version ${previousClusterVersion} or ` +
    `later: stop all nodes and routers, and start them with this build; ${awaited}`
  );
}

/** Names the nodes that have not run this build. */
export function awaitedBuildsText(nodes: readonly NodeBuild[]): string {
  const old = nodes.filter(({ supports }) => isBehindBarrier(supports));
  if (old.length === 0)
    return "no node is awaited, so the version rises in a few seconds unless an old router runs";
  return `waiting for ${namesOf(old)}; remove a node that never returns with kvorum nodes rm --force`;
}

/**
 * A node of cluster version 1 has another format of packets, so it is silent even while it runs. The text
 * must therefore not suggest that a silent node is lost.
 * @param silent - the nodes that are known not to respond
 */
export function awaitedQuorumText(silent: readonly { readonly name: string }[]): string {
  const recovery = "use kvorum recover only if most data directories are lost";
  if (silent.length === 0) return `waiting for a quorum of placement; ${recovery}`;
  const cause = "each is down, or runs a build too old to respond";
  return `waiting for a quorum of placement, and for ${namesOf(silent)}; ${cause}; ${recovery}`;
}

function namesOf(nodes: readonly { readonly name: string }[]): string {
  const listed = nodes.slice(0, namesListedMax).map(({ name }) => name);
  const more = nodes.length - listed.length;
  return more === 0 ? listed.join(", ") : `${listed.join(", ")} and ${more} more`;
}
