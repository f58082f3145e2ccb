import type { RouteCache } from "#router/routing";

/** Why the routes are not ready; empty if they are. */
export function routesNotReadyReasons(routes: RouteCache): string[] {
  if (!routes.loaded) return ["the routes are not loaded"];
  return routes.keyspace("default") === undefined ? ["the default keyspace does not exist yet"] : [];
}
