import { type AdminRequest, type Code, systemKeyspace } from "#proto";
import type { Clock } from "#runtime";
import type { AdminOutcome } from "../calls/admin-call.ts";
import type { RouteCache } from "./route-cache.ts";
import type { KeyspaceRoutes } from "./route-map.ts";

type Admin = (request: AdminRequest, timeoutMs: number, done: (outcome: AdminOutcome) => void) => void;

const request: AdminRequest = { operation: "keyspaces.ensureSystem", parameters: {} };
/** How often the route cache is checked for the new keyspace. */
const pollMs = 20;

/** Has placement create the internal keyspace on first use, so that a cluster that needs none has no shard for it. */
export class SystemKeyspace {
  readonly #clock: Clock;
  readonly #cache: RouteCache;
  readonly #admin: Admin;
  #isRequesting = false;
  /** Why the last request to placement failed. A new object for each failure. */
  #failure: { readonly detail: string } | undefined;

  constructor({ clock, cache }: { readonly clock: Clock; readonly cache: RouteCache }, admin: Admin) {
    this.#clock = clock;
    this.#cache = cache;
    this.#admin = admin;
  }

  /** Calls `start` once the keyspace is in the route cache. Concurrent callers share one request to placement. */
  create(
    timeoutMs: number,
    start: (keyspace: KeyspaceRoutes, timeoutMs: number) => void,
    reject: (code: Code, detail: string) => void,
  ): void {
    const deadlineMs = this.#clock.nowMs() + timeoutMs;
    const earlier = this.#failure;
    const poll = (): void => {
      const routes = this.#cache.keyspace(systemKeyspace);
      const leftMs = deadlineMs - this.#clock.nowMs();
      if (this.#failure !== undefined && this.#failure !== earlier)
        reject("unavailable", this.#failure.detail);
      else if (leftMs <= 0) reject("unavailable", "the internal keyspace is being created");
      else if (routes !== undefined) start(routes, leftMs);
      else {
        this.#request(leftMs);
        this.#clock.after(Math.min(pollMs, leftMs), poll);
      }
    };
    poll();
  }

  #request(timeoutMs: number): void {
    if (this.#isRequesting) return;
    this.#isRequesting = true;
    this.#admin(request, timeoutMs, (outcome) => {
      // A conflict means that another router's request came first.
      if (outcome.kind === "ok" || outcome.code === "conflict") {
        this.#cache.afterRefresh(() => {
          this.#isRequesting = false;
        });
        return;
      }
      this.#isRequesting = false;
      this.#failure = { detail: outcome.detail };
    });
  }
}
