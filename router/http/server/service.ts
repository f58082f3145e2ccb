import type { FastifyInstance } from "fastify";
import type { Code } from "#proto";
import type { LeaseApi, ReservationApi, RouteCache, Router, Services, StandbyApi } from "#router/routing";
import type { Clock, Logger } from "#runtime";
import type { ServerExchange } from "./server-exchange.ts";

/** A set of routes on one port: Kvorum's own API, or a compatibility API. */
export interface Service {
  /** Adds the routes, usually with `addRoute`. The listener's hooks apply to all of them. */
  register(app: FastifyInstance): void;
  /** Names the service in the records of rejected credentials. Default: `http`. */
  readonly protocol?: "consul";
  /** The detail of `no_such_route`, if the service has a more helpful one than the default. */
  readonly notFoundText?: string;
  /** The equivalent of the `Authorization` header, for clients that send their token in another way. */
  authorizationOf?(exchange: ServerExchange): string | undefined;
  /** The status of an error response, for clients that expect another than the API's own. */
  readonly statusOf?: (code: Code) => number;
  /** Called when the server starts to shut down. Ends streams and long polls. */
  close?(): void;
}

/** The dependencies that all services share. */
export interface Backend {
  /** The name of this node or stateless router. */
  readonly name: string;
  readonly router: Pick<
    Router,
    | "read"
    | "execute"
    | "scan"
    | "count"
    | "versions"
    | "dump"
    | "deleteRange"
    | "purge"
    | "raiseFloor"
    | "shardOf"
    | "watch"
    | "admin"
    | "stats"
    | "load"
    | "largeReads"
    | "inFlight"
    | "inFlightBytes"
  > & {
    readonly snapshots: Pick<
      Router["snapshots"],
      "open" | "renew" | "close" | "closeNamed" | "list" | "scopeOf"
    >;
  };
  readonly services: Pick<Services, "undo" | "accounts" | "audit" | "cachePeers"> & {
    readonly leases: LeaseApi;
    readonly standby: StandbyApi;
    readonly reservations: ReservationApi;
  };
  readonly cache: Pick<
    RouteCache,
    | "node"
    | "nodes"
    | "placementLeader"
    | "keyspace"
    | "lookup"
    | "stats"
    | "loaded"
    | "clusterId"
    | "isClusterClosed"
    | "mayBeStale"
  >;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Called for each request, because these settings can change at run time. */
  readonly limits: () => HttpLimits;
}

export interface HttpLimits {
  readonly maxValueBytes: number;
  readonly maxInflightBytes: number;
}
