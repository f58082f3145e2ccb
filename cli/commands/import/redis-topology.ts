/** Finds the nodes of a Redis Cluster that can hold keys. @module */
import { isIP } from "node:net";
import type { Redis } from "ioredis";
import { isForbidden, type RedisAddress } from "./redis-connection.ts";

/** A cluster, as one of its nodes sees it. */
export interface Topology {
  readonly primaries: readonly RedisAddress[];
  /** The ranges of slots with the ids of their primaries, for comparison. */
  readonly owners: string;
  /**
   * The slots that this node is migrating or importing. A node reports only its own. Undefined if the server
   * rejects CLUSTER NODES; `primaries` then lacks those without slots.
   */
  readonly openSlots: readonly string[] | undefined;
}

/**
 * CLUSTER SLOTS has the addresses that clients are meant to use, but it lists neither an open slot nor a
 * primary without slots, which holds keys while it receives its first slot. CLUSTER NODES has both.
 * @param defaultHost - reaches a node that announces no host
 */
export async function topologyOf(redis: Redis, defaultHost: string): Promise<Topology> {
  const primaries = new Map<unknown, RedisAddress>();
  const ranges: string[] = [];
  let announced = "";
  for (const [first, last, primary] of await redis.cluster("SLOTS")) {
    const [host, port, id] = primary ?? [];
    announced = host ?? "";
    primaries.set(id, { host: announced || defaultHost, port: Number(port) });
    ranges.push(`${first}-${last} ${id}`);
  }
  const nodes = await nodesOf(redis);
  for (const line of nodes?.split("\n") ?? []) {
    const [id, address = "", flags = ""] = line.split(" ");
    // A primary that failed and was replaced stays in the list until it is forgotten.
    const isGone = flags.split(",").some((flag) => ["fail", "noaddr", "handshake"].includes(flag));
    if (primaries.has(id) || !flags.includes("master") || isGone) continue;
    const [, ip, port, hostname] = /^([^@,]*):(\d+)(?:@\d+)?(?:,([^,]*))?/.exec(address) ?? [];
    const host = isIP(announced) === 0 ? hostname || ip : ip;
    primaries.set(id, { host: host || defaultHost, port: Number(port) });
  }
  return {
    primaries: [...primaries.values()],
    owners: ranges.sort().join(),
    openSlots: nodes === undefined ? undefined : (nodes.match(/(?<= \[)\d+(?=-[<>]-)/g) ?? []),
  };
}

async function nodesOf(redis: Redis): Promise<string | undefined> {
  try {
    return String(await redis.cluster("NODES"));
  } catch (error) {
    if (isForbidden(error)) return undefined;
    throw error;
  }
}
