/** The request path that nodes and stateless routers share. @module */
import { type Address, addressOf, type NodeId, type RouteNode, type Settings } from "#proto";
import { RouteCache, Router, Services } from "#router/routing";
import type { Clock, Logger, Random } from "#runtime";
import { type Mesh, type Rpc, type TransportLimits, windowsFor } from "#transport";
import { Barrier } from "./barrier.ts";

/** A node that has sent nothing for this long is named as awaited. */
const silentAfterMs = 2_000;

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
  /** The cluster version of the build that a test simulates. */
  readonly supports?: number;
  /** The nodes that the process knows of without the routes. */
  readonly knownNodes?: () => readonly RouteNode[];
  /** Ends the rest of a node (R143). */
  readonly wake?: () => void;
  readonly transportLimits?: Partial<TransportLimits> | undefined;
}

export interface Routing {
  readonly routes: RouteCache;
  readonly router: Router;
  readonly services: Services;
  readonly barrier: Barrier;
  /** Applies the cluster's settings to these, and to the mesh. */
  configure(settings: Settings): void;
}

export function assembleRouting(parts: RoutingParts): Routing {
  const { name, nodeId, mesh, rpc, clock, random, logger, seeds, clusterVersion } = parts;
  const shared = { clock, random, logger, rpc };
  const isOutOfContact = (): boolean => services.tokens.table.mayBeStale;
  const routes = new RouteCache({ ...shared, self: mesh.self, seeds, isOutOfContact });
  const isSilent = ({ id }: RouteNode): boolean =>
    id !== nodeId &&
    clock.nowMs() - (mesh.lastSeenMs(addressOf(id)) ?? Number.NEGATIVE_INFINITY) >= silentAfterMs;
  const barrier = new Barrier({
    clock,
    logger,
    clusterVersion,
    supports: parts.supports,
    admin: (...request) => router.admin(...request),
    silentNodes: () => (routes.loaded ? routes.nodes : (parts.knownNodes?.() ?? [])).filter(isSilent),
  });
  const router: Router = new Router({
    ...shared,
    ...(nodeId === undefined ? {} : { self: nodeId }),
    cache: routes,
    barrier: barrier.reason,
    onLateResponse: parts.wake,
    lastSeenMs: (node) => mesh.lastSeenMs(addressOf(node)),
    isSaturated: (node) => mesh.isPeerSaturated(addressOf(node)),
  });
  const services: Services = new Services(router, { name, rpc });
  const configure = (settings: Settings): void => {
    services.configure(settings);
    router.setLimits({ ...router.limits, bytes: settings.max_inflight_bytes });
    router.transactions.idempotencyKeepMs = settings.idempotency_keep_ms;
    mesh.setLimits({ ...windowsFor(settings.max_value_bytes), ...parts.transportLimits });
  };
  return { routes, router, services, barrier, configure };
}
