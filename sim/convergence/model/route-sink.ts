import type { PlacementDependencies } from "#placement";
import {
  type GroupId,
  type NodeId,
  type Route,
  type RouteDelta,
  type RouteTable,
  routeDeltaCodec,
} from "#proto";
import type { Endpoint } from "./network.ts";

/** Creates the nodes' route caches, which keep only what an agent reads of them. */
export class RouteSinks {
  /** Most nodes receive the same bytes, and decoding those for each would dominate a large run. */
  #latest: { readonly body: Uint8Array; readonly delta: RouteDelta } | undefined;
  /** All nodes share one copy of the routes, which only a new leader reads. */
  readonly #published = new Map<GroupId, Route>();

  subscribe(endpoint: Endpoint): PlacementDependencies["routes"] {
    let version = { term: 0, sequence: 0 };
    let leader: NodeId | undefined;
    const take = (table: RouteTable): void => {
      version = table.version;
      leader = table.placementLeader;
    };
    endpoint.onEvent = (body) => {
      const { base, table } = this.#decode(body);
      if (base.term === version.term && base.sequence === version.sequence) take(table);
    };
    return {
      version: () => version,
      placementLeader: () => leader,
      take: ({ table }) => {
        for (const route of table.routes) this.#published.set(route.shard.id, route);
        take(table);
      },
      published: () => [...this.#published.values()],
    };
  }

  #decode(body: Uint8Array): RouteDelta {
    if (this.#latest === undefined || Buffer.compare(this.#latest.body, body) !== 0)
      this.#latest = { body, delta: routeDeltaCodec.decode(body) };
    return this.#latest.delta;
  }
}
