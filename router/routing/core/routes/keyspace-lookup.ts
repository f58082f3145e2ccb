import { type AdminRequest, type Code, systemKeyspace } from "#proto";
import type { Admin } from "../calls/admin-call.ts";
import type { Context } from "../calls/call.ts";
import { type Procedure, sleep } from "../procedure.ts";
import { KeyspaceList } from "./keyspace-list.ts";
import type { KeyspaceRoutes } from "./route-map.ts";

interface Rejection {
  readonly code: Code;
  readonly detail: string;
}

/** The routes of a keyspace, or the reason why there are none. */
export type Found = KeyspaceRoutes | Rejection;

/** While the default keyspace is missing, requests refresh a route table of this age. */
const refreshAgeMs = 500;
/** How often the route cache is checked for a new keyspace. */
const pollMs = 20;
const ensureSystem: AdminRequest = { operation: "keyspaces.ensureSystem", parameters: {} };

/**
 * Finds a keyspace. One that is not in the route cache may exist nevertheless, because the cache can lag, so
 * only placement can say that it does not (R100).
 */
export class KeyspaceLookup {
  readonly #context: Context;
  readonly #admin: Admin;
  readonly #whyClosed: () => string | undefined;
  readonly #list: KeyspaceList;
  #isRequesting = false;
  /** Why the last request to placement failed. A new object for each failure. */
  #failure: Found | undefined;

  constructor(context: Context, admin: Admin, whyClosed: () => string | undefined) {
    this.#context = context;
    this.#admin = admin;
    this.#whyClosed = whyClosed;
    this.#list = new KeyspaceList(context.clock, admin);
  }

  *find(name: string, deadlineMs: number): Procedure<Found> {
    const { cache } = this.#context;
    const whyClosed = this.#whyClosed();
    if (whyClosed !== undefined) return unavailable(whyClosed);
    const known = cache.keyspace(name);
    if (known !== undefined) return known;
    if (!cache.loaded) {
      cache.refresh();
      return unavailable("this node has not loaded the route table yet");
    }
    if (name === systemKeyspace) return yield* this.#createSystem(deadlineMs);
    if (name === "default") {
      // It may exist by now: the route delta that announced it can have been lost.
      if (cache.ageMs >= refreshAgeMs) cache.refresh();
      return unavailable("the default keyspace does not exist yet: waiting for enough nodes to join");
    }
    const failure = yield* this.catchUp(() => cache.keyspace(name) === undefined, deadlineMs);
    if (failure !== undefined) return failure;
    return cache.keyspace(name) ?? { code: "no_such_keyspace", detail: `keyspace ${name} does not exist` };
  }

  /**
   * Call after a creation through this router has ended. A `conflict` shows that the keyspace exists, and
   * can precede the acknowledgement of the creation that has won (R100).
   */
  noteCreation(): void {
    this.#list.distrust();
  }

  /**
   * Waits until nothing is missing, or the route cache has every keyspace whose creation was acknowledged
   * before this call.
   * @returns why neither has happened
   */
  *catchUp(isMissing: () => boolean, deadlineMs: number): Procedure<Rejection | undefined> {
    const { cache, clock } = this.#context;
    for (let askedAtMs = clock.nowMs(); isMissing();) {
      const listing = this.#list.currentAt(askedAtMs);
      if (listing?.kind === "failed")
        return unavailable(`the keyspace cannot be looked up: ${listing.detail}`);
      if (listing?.names.every((name) => cache.keyspace(name) !== undefined)) return undefined;
      const leftMs = Math.max(0, deadlineMs - clock.nowMs());
      if (listing === undefined) yield* this.#list.request(leftMs);
      else {
        cache.refresh();
        yield* sleep(clock, Math.min(pollMs, leftMs));
        // A listed keyspace may have been deleted since.
        askedAtMs = clock.nowMs();
      }
      if (this.#whyClosed() !== undefined || deadlineMs - clock.nowMs() < 1)
        return unavailable("the deadline passed while the keyspace was being looked up");
    }
    return undefined;
  }

  /**
   * Has placement create the internal keyspace on first use, so that a cluster that needs none has no shard
   * for it. Concurrent callers share one request.
   */
  *#createSystem(deadlineMs: number): Procedure<Found> {
    const { cache, clock } = this.#context;
    const earlier = this.#failure;
    while (this.#failure === undefined || this.#failure === earlier) {
      const leftMs = deadlineMs - clock.nowMs();
      if (leftMs <= 0) return unavailable("the internal keyspace is being created");
      const routes = cache.keyspace(systemKeyspace);
      if (routes !== undefined) return routes;
      this.#request(leftMs);
      yield* sleep(clock, Math.min(pollMs, leftMs));
    }
    return this.#failure;
  }

  #request(timeoutMs: number): void {
    if (this.#isRequesting) return;
    this.#isRequesting = true;
    const end = (): void => {
      this.#isRequesting = false;
    };
    this.#admin(ensureSystem, timeoutMs, (outcome) => {
      // A conflict means that another router's request came first.
      if (outcome.kind === "ok" || outcome.code === "conflict") return this.#context.cache.afterRefresh(end);
      this.#failure = unavailable(outcome.detail);
      end();
    });
  }
}

function unavailable(detail: string): Rejection {
  return { code: "unavailable", detail };
}
