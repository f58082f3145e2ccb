import { type ApiType, compareBytes, noBytes, prefixEnd, rangesOverlap } from "#proto";
import { commandOpsMax, type RouteCache, staleRoutesText } from "#router/routing";
import { Problem } from "../../api/problem.ts";
import { authoriseLevel, scopesFor } from "../../auth/access.ts";
import { requireType } from "../../request/accept.ts";
import { bufferOf } from "../../request/byte-values.ts";
import { readRequest } from "../../request/data-request.ts";
import type { Exchange } from "../../server/exchange.ts";

/**
 * `GET /v1/routes`: the shards of a keyspace and their nodes, from this router's cache.
 * @throws Problem
 */
export function serveRouteTable(
  exchange: Exchange,
  cache: Pick<RouteCache, "keyspace" | "node" | "mayBeStale">,
): void {
  const { keyspace, permissions } = readRequest(exchange);
  authoriseLevel(permissions, "read");
  requireType(exchange, "application/json");
  const routes = cache.keyspace(keyspace);
  if (routes === undefined && cache.mayBeStale) throw new Problem("unavailable", staleRoutesText);
  if (routes === undefined) throw new Problem("no_such_keyspace", `this node knows no keyspace ${keyspace}`);
  const { partition, slots } = routes.descriptor;
  // In a range keyspace the boundaries are keys, so a restricted token sees only those within its prefixes.
  const prefixes = scopesFor(permissions, "read")
    .map(({ prefix }) => (partition === "range" ? prefix : undefined) ?? noBytes)
    .sort(compareBytes);
  const shards = routes.sorted.flatMap(({ shard: { start, end, replicas }, leader }) => {
    const prefix = prefixes.find((one) => rangesOverlap(start, end, one, prefixEnd(one) ?? noBytes));
    if (prefix === undefined) return [];
    return {
      start: bufferOf(compareBytes(start, prefix) < 0 ? prefix : start).toString("base64"),
      leader: (leader === undefined ? undefined : cache.node(leader)?.name) ?? null,
      // Clients divert a saturated leader's reads to these (R125).
      voters: replicas.flatMap(({ nodeId, role }) => {
        const node = role === "voter" ? cache.node(nodeId) : undefined;
        return node === undefined || (node.isUnhealthy && nodeId !== leader) ? [] : node.name;
      }),
    };
  });
  const table: ApiType<"Routes"> = {
    partition,
    ...(partition === "hash" ? { slots } : {}),
    max_group_ops: commandOpsMax,
    shards,
  };
  exchange.json(200, "Cache-Control: no-store\r\n", table);
}
