import { createHash } from "node:crypto";
import type { ClusterId } from "#proto";

/**
 * Cluster IDs form a hash chain. A new cluster's ID is the last link, and each recovery reveals the preceding
 * link (R43). Any node with the old ID can verify the new one, but forging one takes the secret, which
 * placement stores. A packet with an invented ID therefore cannot stop a healthy node (R40). A recovered ID
 * also has a suffix that identifies the recovery, so that two recoveries of one cluster get different IDs.
 * @module
 */
const linksMax = 16;

/**
 * The ID of a new cluster.
 * @param secret - at least 16 random bytes, in hex
 */
export function firstClusterId(secret: string): ClusterId {
  return chainOf(secret).at(-1) ?? "";
}

/**
 * The ID of a cluster after a recovery.
 * @param suffix - identifies this recovery
 * @returns undefined if the chain is exhausted, or if `latest` is not in it
 */
export function recoveredClusterId(secret: string, latest: ClusterId, suffix: string): ClusterId | undefined {
  const chain = chainOf(secret);
  const at = chain.indexOf(linkOf(latest));
  // The first link is the secret itself.
  return at < 2 ? undefined : `${chain[at - 1]}.${suffix}`;
}

/** Whether `cluster` descends from `other` through one or more recoveries. */
export function supersedes(cluster: ClusterId, other: ClusterId): boolean {
  return chainOf(linkOf(cluster)).indexOf(linkOf(other)) > 0;
}

function chainOf(from: string): readonly string[] {
  const chain = [from];
  for (let link = from; chain.length <= linksMax; chain.push(link)) link = hashOf(link);
  return chain;
}

function hashOf(text: string): string {
  return createHash("sha256").update(text).digest("hex").slice(0, 32);
}

function linkOf(cluster: ClusterId): string {
  return cluster.split(".")[0] ?? "";
}
