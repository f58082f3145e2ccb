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
  /** The routes of the last number, which is all that most subscribers lack. */
  #latest: Route[] = [];

  get sequence(): number {
    return this.#sequence;
  }

  get(shard: GroupId): Route | undefined {
    return this.#entries.get(shard)?.route;
  }

  routes(): Route[] {
    return Array.from(this.#entries.values(), ({ route }) => route);
  }

  /** Uses one sequence number for each page of routes, and one if there are none. */
  append(routes: readonly Route[], removed: readonly GroupId[]): void {
    for (const id of removed) this.#entries.delete(id);
    this.#sequence += 1;
    this.#latest = [];
    let bytes = 0;
    for (const route of routes) {
      if (bytes >= routePageBytes) {
        this.#sequence += 1;
        this.#latest = [];
        bytes = 0;
      }
      bytes += routeBytes(route);
      this.#latest.push(route);
      this.#entries.delete(route.shard.id);
      this.#entries.set(route.shard.id, { route, sequence: this.#sequence });
    }
  }

  /** Returns the next changes after `base`, at most two pages of them, and the number that they lead to. */
  after(base: number): { readonly routes: readonly Route[]; readonly sequence: number } {
    if (base === this.#sequence - 1) return { routes: this.#latest, sequence: this.#sequence };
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
