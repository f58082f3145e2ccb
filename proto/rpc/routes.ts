import { type Codec, codecOf, type TypeOf } from "../codec/schema.ts";
import { type PlacementTypes, placementTypes } from "../placement/common.ts";

/** The RPC method that fetches the route table from any node: a `RouteRequest` returns a `RoutePage`. */
export const routesMethod = 11;

/** A page or a delta ends after about this many bytes of routes, far below the smallest window (R28). */
export const routePageBytes: number = 256 * 1024;
/** A table with more routes is not sent again to a process that has its version. */
export const smallTableRoutesMax = 2_000;

const records = {
  RouteNode: {
    id: "positive",
    name: "string",
    /** The host:port of its HTTP listener. */
    http: "string",
    /**
     * It is slow, or its disk is unhealthy (R39). It gets only reads that no other replica can take (R125).
     */
    isUnhealthy: "trailing flag",
  },
  Route: {
    shard: "ShardDescriptor",
    /** The node of the last known leader, if any. */
    leader: "positive?",
  },
  /** Placement's latest view of the nodes, keyspaces and shards. */
  RouteTable: {
    clusterId: "string",
    version: "...RouteVersion",
    placementMembers: "positive[]",
    placementLeader: "positive?",
    nodes: "RouteNode[]",
    keyspaces: "KeyspaceDescriptor[]",
    routes: "Route[]",
    /** The cluster is a standby (R82). A router needs routes for a write, so it always knows this too. */
    isStandby: "trailing flag",
    /** The cluster is closed to clients (R95). */
    isClosed: "trailing flag",
  },
  /**
   * The changes from `base` to `table.version`: all nodes and keyspaces, but only the changed routes. It
   * applies only to exactly `base`; after a gap, the receiver fetches the whole table. Deltas are pushed on
   * the transport's `event` channel.
   */
  RouteDelta: { base: "...RouteVersion", table: "RouteTable", removedShards: "positive[]" },
  /** A place in the order of keyspace ids and keys. */
  RoutePosition: { keyspace: "uint", key: "bytes" },
  RouteRequest: {
    /** The version of which the caller has all routes. */
    known: "...RouteVersion",
    from: "RoutePosition",
  },
  RoutePage: {
    table: "...RouteTable",
    /** Absent on the last page. */
    next: "trailing RoutePosition | undefined",
  },
} as const;

type Schema = PlacementTypes & typeof records;
const schema: Schema = { ...placementTypes, ...records };

/** Orders route tables by placement's term, then by the number of changes in that term. */
export type RouteVersion = TypeOf<Schema, "RouteVersion">;
export type RouteNode = TypeOf<Schema, "RouteNode">;
export type Route = TypeOf<Schema, "Route">;
export type RouteTable = TypeOf<Schema, "RouteTable">;
/** The part of a table that every delta and every page repeats. */
export type RouteMetadata = Omit<RouteTable, "routes">;
export type RouteDelta = TypeOf<Schema, "RouteDelta">;
export type RoutePosition = TypeOf<Schema, "RoutePosition">;
export type RouteRequest = TypeOf<Schema, "RouteRequest">;
export type RoutePage = TypeOf<Schema, "RoutePage">;

export const routeTableCodec: Codec<RouteTable> = codecOf(schema, "RouteTable");
export const routeDeltaCodec: Codec<RouteDelta> = codecOf(schema, "RouteDelta");
export const routeRequestCodec: Codec<RouteRequest> = codecOf(schema, "RouteRequest");
export const routePageCodec: Codec<RoutePage> = codecOf(schema, "RoutePage");

/** The version of a process that has no table yet. */
export const noRouteVersion: RouteVersion = { term: 0, sequence: 0 };

export function compareRouteVersions(a: RouteVersion, b: RouteVersion): number {
  return a.term - b.term || a.sequence - b.sequence;
}

/** Estimates the size of an encoded route, erring on the large side. */
export function routeBytes({ shard: { start, end, replicas } }: Route): number {
  return 32 + start.length + end.length + 16 * replicas.length;
}
