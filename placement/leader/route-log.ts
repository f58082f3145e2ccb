import { type GroupId, type Route, routeBytes, routePageBytes } from "#proto";

interface Entry {
  readonly route: Route;
  readonly sequence: number;
}

/**
 * The routes of one placement term as a compacted log, which keeps the last change of each shard. A
 * subscriber at a sequence number has every route whose last change is no later. It can therefore catch up
 * from any number, in deltas of a limited size, while the routes keep changing.
 */
export class RouteLog {
  /** In the order of their sequence numbers. */
  readonly #entries = new Map<GroupId, Entry>();
  #sequence = 0;

  get sequence(): number {
    return this.#sequence;
  }

  get size(): number {
    return this.#entries.size;
  }

  get(shard: GroupId): Route | undefined {
    return this.#entries.get(shard)?.route;
  }

  routes(): Route[] {
    return Array.from(this.#entries.values(), ({ route }) => route);
  }

  /** Uses one sequence number for each page of routes, and one if there are none. */
  append(routes: readonly Route[]): void {
    this.#sequence += 1;
    let bytes = 0;
    for (const route of routes) {
      if (bytes >= routePageBytes) {
        this.#sequence += 1;
        bytes = 0;
      }
      bytes += routeBytes(route);
      this.#entries.delete(route.shard.id);
      this.#entries.set(route.shard.id, { route, sequence: this.#sequence });
    }
  }

  /** Drops the routes of all other shards, and returns the ids of those. */
  retain(shards: ReadonlyMap<GroupId, unknown>): GroupId[] {
    const removed = [...this.#entries.keys()].filter((id) => !shards.has(id));
    for (const id of removed) this.#entries.delete(id);
    return removed;
  }

  /** Returns the next changes after `base`, at most two pages of them, and the number that they lead to. */
  after(base: number): { readonly routes: readonly Route[]; readonly sequence: number } {
    const routes: Route[] = [];
    let bytes = 0;
    let reached = base;
    for (const { route, sequence } of this.#entries.values()) {
      if (sequence <= base) continue;
      if (sequence > reached && bytes >= routePageBytes) return { routes, sequence: reached };
      routes.push(route);
      bytes += routeBytes(route);
      reached = sequence;
    }
    return { routes, sequence: this.#sequence };
  }
}
