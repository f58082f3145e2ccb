/**
 * Storage tiers. Hot data is in the nodes' memory, so only warm and cold are tiers of nodes.
 * @module
 */

export const tiers = ["warm", "cold"] as const;
export type Tier = (typeof tiers)[number];

/** Where a keyspace's shards belong. Under `auto`, each shard's temperature decides. */
export const keyspaceTiers = ["warm", "cold", "auto"] as const;
export type KeyspaceTier = (typeof keyspaceTiers)[number];

/** The node label whose value `cold` denotes a cold node. Any other value, or none, means warm. */
export const tierLabel = "tier";
