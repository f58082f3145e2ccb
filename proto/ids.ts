/** Assigned by placement and never reused. */
export type NodeId = number;
/** A Raft group. Group 0 is placement; every other group is the shard with the same id. Never reused. */
export type GroupId = number;
/** A replica of one group, never reused within that group (R1, R34). 0 means none. */
export type ReplicaId = number;
/** 32 random lower-case hex digits, chosen at bootstrap. */
export type ClusterId = string;
/** 12 random lower-case hex digits, chosen at each process start. */
export type BootId = string;
/**
 * A packet's source or destination: a node id in decimal, or `x` and hex digits for a joining node or a
 * stateless router.
 */
export type Address = string;

export const placementGroup: GroupId = 0;

export function addressOf(node: NodeId): Address {
  return String(node);
}

/** The node id of an address; undefined for a joining node or a stateless router. */
export function nodeOf(address: Address): NodeId | undefined {
  return /^[1-9]\d{0,14}$/.test(address) ? Number(address) : undefined;
}

/** The node ids from this one on belong to no node. */
export const firstVacancy: NodeId = 1_000_000_000;

/** A voter with such a node id is a *vacancy*: it keeps its group's size odd until it is repaired (R105). */
export function isVacancy(node: NodeId): boolean {
  return node >= firstVacancy;
}

/** Whether `text` is a valid cluster, node or keyspace name. */
export function isName(text: string): boolean {
  return /^[a-z0-9][a-z0-9_-]{0,62}$/.test(text);
}

/**
 * The internal keyspace, which placement creates on first use. `isName` rejects this name, so no request of a
 * user can name it.
 */
export const systemKeyspace = "_system";
/**
 * A router trusts placement's list of keyspaces for this long after it requested it. A creation is
 * acknowledged no sooner than this after its commit (R100).
 */
export const keyspaceListTrustMs = 100;

/**
 * The label that `kvorum host` gives its nodes. With it, placement never puts two replicas on one host (R60).
 */
export const coreLabel = "kvorum/core";
