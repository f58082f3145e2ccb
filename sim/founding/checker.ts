import type { ClusterId, NodeId } from "#proto";

/** A data directory that has run as a member. */
interface Membership {
  readonly directory: string;
  readonly clusterId: ClusterId;
  readonly nodeId: NodeId;
}

/**
 * Checks R64 and R1 at each start of a member. A cluster may be followed by another only if it vanished with
 * the directory of its only member, because no other node can know that it existed.
 */
export class OneCluster {
  readonly #members: Membership[] = [];
  readonly #lost = new Set<string>();

  onLost(directory: string): void {
    this.#lost.add(directory);
  }

  /** @returns the violation, if any */
  onMember(member: Membership): string | undefined {
    const { directory, clusterId, nodeId } = member;
    const others = this.#members.filter((other) => other.directory !== directory);
    const twin = others.find((other) => other.clusterId === clusterId && other.nodeId === nodeId);
    if (twin !== undefined) return `R1: ${directory} and ${twin.directory} are both node ${nodeId}`;
    const rival = this.#members.find((other) => other.clusterId !== clusterId && !this.#hasVanished(other));
    if (rival !== undefined)
      return `R64: two clusters: ${directory} is not in the cluster of ${rival.directory}`;
    this.#members.push(member);
    return undefined;
  }

  #hasVanished({ directory, clusterId }: Membership): boolean {
    return (
      this.#lost.has(directory) &&
      this.#members.every((other) => other.clusterId !== clusterId || other.directory === directory)
    );
  }
}
