import { createHash } from "node:crypto";
import type { ClusterId } from "#proto";

/**
 * A cluster's id says what it has come from. The first one is the end of a chain of hashes, and a recovery without a quorum
 * shows the link before it (R43). Whoever has the old id can check the new one, and nobody can make one up without the
 * secret, which placement keeps: no packet can stop a healthy node by an invented id (R40).
 *
 * Behind the link stands the recovery's own mark: two of the same cluster must never take each other for one.
 * @module
 */
const linksMax = 16;

/** The id that a cluster begins with. @param secret - at least 16 random bytes, in hex */
export function firstClusterId(secret: string): ClusterId {
  return chainOf(secret).at(-1) ?? "";
}

/**
 * The id under which a cluster goes on after a recovery.
 * @param mark - of this very recovery
 * @returns undefined where the chain ends, or never was
 */
export function recoveredClusterId(secret: string, latest: ClusterId, mark: string): ClusterId | undefined {
  const chain = chainOf(secret);
  const at = chain.indexOf(linkOf(latest));
  // The first link is the secret itself.
  return at < 2 ? undefined : `${chain[at - 1]}.${mark}`;
}

/** Is `cluster` what `other` has become by recoveries? */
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
