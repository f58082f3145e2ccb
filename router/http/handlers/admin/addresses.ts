import type { ApiType } from "#proto";
import { type RouteCache, staleRoutesText } from "#router/routing";
import { Problem } from "../../api/problem.ts";
import { authoriseLevel } from "../../auth/access.ts";
import { requireType } from "../../request/accept.ts";
import type { Exchange } from "../../server/exchange.ts";

/**
 * `GET /v1/addresses`: the nodes' advertised addresses, from this router's cache.
 * @throws Problem
 */
export function serveAddresses(
  exchange: Exchange,
  cache: Pick<RouteCache, "clusterId" | "nodes" | "mayBeStale">,
): void {
  authoriseLevel(exchange.permissions, "read");
  exchange.query().timeoutMs();
  requireType(exchange, "application/json");
  // An outdated list would make a client forget the nodes that have joined since.
  if (cache.mayBeStale || cache.nodes.length === 0) throw new Problem("unavailable", staleRoutesText);
  const addresses: ApiType<"Addresses"> = {
    cluster_id: cache.clusterId,
    nodes: cache.nodes.map(({ name, http }) => ({ name, address: http })),
  };
  exchange.json(200, "Cache-Control: no-store\r\n", addresses);
}
