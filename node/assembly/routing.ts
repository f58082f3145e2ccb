/** The request path that nodes and stateless routers share. @module */
import { type Address, addressOf, type NodeId, type Settings } from "#proto";
import { RouteCache, Router, Services } from "#router/routing";
import type { Clock, Logger, Random } from "#runtime";
import { type Mesh, type Rpc, type TransportLimits, windowsFor } from "#transport";

export interface RoutingParts {
  readonly name: string | undefined;
  /** Absent for a stateless router. */
  readonly nodeId?: NodeId;
  readonly mesh: Mesh;
  readonly rpc: Rpc;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /** The processes from which the routes may be fetched. */
  readonly seeds: () => readonly Address[];
  readonly clusterVersion: () => number;
  readonly transportLimits?: Partial<TransportLimits> | undefined;
}

export interface Routing {
  readonly routes: RouteCache;
  readonly router: Router;
  readonly services: Services;
  /** Applies the cluster's settings to these, and to the mesh. */
  configure(settings: Settings): void;
}

export function assembleRouting(parts: RoutingParts): Routing {
  const { name, nodeId, mesh, rpc, clock, random, logger, seeds, clusterVersion } = parts;
  const shared = { clock, random, logger, rpc };
  const isOutOfContact = (): boolean => services.tokens.table.mayBeStale;
  const routes = new RouteCache({ ...shared, self: mesh.self, seeds, isOutOfContact });
  const router = new Router({
    ...shared,
    ...(nodeId === undefined ? {} : { self: nodeId }),
    cache: routes,
    clusterVersion,
    lastSeenMs: (node) => mesh.lastSeenMs(addressOf(node)),
    isSaturated: (node) => mesh.isPeerSaturated(addressOf(node)),
  });
  const services: Services = new Services(router, { name, rpc });
  const configure = (settings: Settings): void => {
    services.configure(settings);
    router.setLimits({ ...router.limits, bytes: settings.max_inflight_bytes });
    mesh.setLimits({ ...windowsFor(settings.max_value_bytes), ...parts.transportLimits });
  };
  return { routes, router, services, configure };
}
