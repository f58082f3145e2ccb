/** Transfers the route table between two processes, in pages of a limited size (R28). @module */
import {
  type Address,
  compareRouteVersions,
  noBytes,
  type ProtocolError,
  type Route,
  type RouteMetadata,
  type RoutePage,
  type RoutePosition,
  type RouteTable,
  type RouteVersion,
  routeBytes,
  routePageBytes,
  routePageCodec,
  routeRequestCodec,
  routesMethod,
  smallTableRoutesMax,
  tryDecode,
} from "#proto";
import type { StepLimits, StepTimeout } from "#runtime";
import type { Rpc } from "#transport";
import type { RouteMap } from "./route-map.ts";

export const pageLimits: StepLimits = { name: "a page of the route table", firstMs: 1_000, maxMs: 3_000 };
/** A fetch fails after this many pages, which hold millions of routes. */
const pagesMax = 4_096;
const firstPosition: RoutePosition = { keyspace: 0, key: noBytes };

/** Returns the routes from a position on, with their presumed leaders. By default it returns all. */
export function pageOf(
  map: RouteMap,
  metadata: RouteMetadata,
  from: RoutePosition = firstPosition,
  bytesMax: number = Number.POSITIVE_INFINITY,
): RoutePage {
  const routes: Route[] = [];
  const table = { ...metadata, routes };
  let bytes = 0;
  for (const { id } of metadata.keyspaces) {
    if (id < from.keyspace) continue;
    const start = id === from.keyspace ? from.key : noBytes;
    for (const { shard, leader } of map.keyspaceById(id)?.overlapping(start, noBytes) ?? []) {
      if (bytes >= bytesMax) return { table, next: { keyspace: id, key: shard.start } };
      const route = leader === undefined ? { shard } : { shard, leader };
      routes.push(route);
      bytes += routeBytes(route);
    }
  }
  return { table, next: undefined };
}

/** @param metadataOf - returns the keyspaces in the order of their ids */
export function serveRoutePages(
  rpc: Pick<Rpc, "serve">,
  map: RouteMap,
  metadataOf: () => RouteMetadata,
): void {
  rpc.serve(routesMethod, (_from, body, reply) => {
    const metadata = metadataOf();
    const { known, from } = routeRequestCodec.decode(body);
    // A small table is always sent, because it includes what replicas have said since its version.
    const isKnown = map.size > smallTableRoutesMax && compareRouteVersions(known, metadata.version) >= 0;
    const page = isKnown
      ? { table: { ...metadata, routes: [] }, next: undefined }
      : pageOf(map, metadata, from, routePageBytes);
    reply(routePageCodec.encode(page));
  });
}

export type Fetched =
  | { readonly kind: "table"; readonly table: RouteTable }
  | { readonly kind: "failed" }
  | { readonly kind: "malformed"; readonly error: ProtocolError };

/**
 * Fetches all pages from one process. The table has the version of the first page. A cache only moves
 * forward, so the later pages are at least as new, and the deltas after that version complete them.
 * @param known - the version of which the caller has all routes. A table that is no newer may omit routes.
 */
export function fetchRoutePages(
  rpc: Pick<Rpc, "call">,
  to: Address,
  timeout: StepTimeout,
  known: () => RouteVersion,
  done: (fetched: Fetched) => void,
): void {
  const tables: RouteTable[] = [];
  const onPage = ({ table, next }: RoutePage): void => {
    const [first = table] = tables;
    tables.push(table);
    const hasRestarted = compareRouteVersions(table.version, first.version) < 0;
    if (hasRestarted || tables.length > pagesMax) done({ kind: "failed" });
    else if (next !== undefined) request(next);
    else done({ kind: "table", table: { ...first, routes: tables.flatMap(({ routes }) => routes) } });
  };
  const request = (from: RoutePosition): void => {
    const body = routeRequestCodec.encode({ known: known(), from });
    const attempt = timeout.begin();
    rpc.call(to, routesMethod, body, attempt.limitMs, (result) => {
      attempt.end(result.ok);
      if (!result.ok) return done({ kind: "failed" });
      const page = tryDecode(routePageCodec.decode, result.body, (error) =>
        done({ kind: "malformed", error }),
      );
      if (page !== undefined) onPage(page);
    });
  };
  request(firstPosition);
}
