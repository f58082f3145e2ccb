import { type AdminRequest, keyspaceListTrustMs } from "#proto";
import { type Clock, Waiters } from "#runtime";
import type { Admin } from "../calls/admin-call.ts";
import { type Procedure, wait } from "../procedure.ts";

/** Covers an election of placement's leader. */
const timeoutMs = 3_000;
const listKeyspaces: AdminRequest = { operation: "keyspaces.list", parameters: {} };

type Listing =
  | { readonly kind: "listed"; readonly names: readonly string[] }
  | { readonly kind: "failed"; readonly detail: string };

/**
 * Placement's list of keyspaces, by a linearizable read. All callers share one request, and its result serves
 * for `keyspaceListTrustMs`. Requests for missing keyspaces therefore cannot load placement without bound.
 */
export class KeyspaceList {
  readonly #clock: Clock;
  readonly #admin: Admin;
  readonly #waiting: Waiters;
  #last: { readonly listing: Listing; trustedUntilMs: number } | undefined;
  #isRequesting = false;
  /** The first call of `distrust` since the last request was sent. */
  #distrustedAtMs = Number.POSITIVE_INFINITY;

  constructor(clock: Clock, admin: Admin) {
    this.#clock = clock;
    this.#admin = admin;
    this.#waiting = new Waiters(clock);
  }

  /** The last result, if it has every keyspace whose creation was acknowledged before `atMs` (R100). */
  currentAt(atMs: number): Listing | undefined {
    return this.#last !== undefined && atMs < this.#last.trustedUntilMs ? this.#last.listing : undefined;
  }

  /** Keeps later callers from using the last result, or that of a request in flight. */
  distrust(): void {
    const nowMs = this.#clock.nowMs();
    this.#distrustedAtMs = Math.min(this.#distrustedAtMs, nowMs);
    if (this.#last !== undefined) this.#last.trustedUntilMs = Math.min(this.#last.trustedUntilMs, nowMs);
  }

  /** Sends a request unless one is in flight, and waits for the next result, at most for `waitMs`. */
  request(waitMs: number): Procedure {
    return wait((done) => {
      this.#waiting.add(waitMs, done);
      if (!this.#isRequesting) this.#send();
    });
  }

  #send(): void {
    this.#isRequesting = true;
    this.#distrustedAtMs = Number.POSITIVE_INFINITY;
    const sentAtMs = this.#clock.nowMs();
    this.#admin(listKeyspaces, timeoutMs, (outcome) => {
      this.#isRequesting = false;
      if (outcome.kind === "ok") {
        const names = (outcome.body as { items: readonly { name: string }[] }).items.map(({ name }) => name);
        const trustedUntilMs = Math.min(sentAtMs + keyspaceListTrustMs, this.#distrustedAtMs);
        this.#last = { listing: { kind: "listed", names }, trustedUntilMs };
      } else {
        const trustedUntilMs = this.#clock.nowMs() + keyspaceListTrustMs;
        this.#last = { listing: { kind: "failed", detail: outcome.detail }, trustedUntilMs };
      }
      this.#waiting.release();
    });
  }
}
