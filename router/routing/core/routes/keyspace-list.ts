import { type AdminRequest, keyspaceListTrustMs } from "#proto";
import { type Clock, type StepLimits, StepTimeout, Waiters } from "#runtime";
import type { Admin } from "../calls/admin-call.ts";
import { type Procedure, wait } from "../procedure.ts";

/** Covers an election of placement's leader. */
const limits: StepLimits = { name: "the listing of keyspaces", firstMs: 3_000, maxMs: 27_000 };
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
  readonly #timeout: StepTimeout;
  #last: { readonly listing: Listing; trustedUntilMs: number } | undefined;
  #isRequesting = false;
  /** The first call of `distrust` since the last request was sent. */
  #distrustedAtMs = Number.POSITIVE_INFINITY;

  constructor(clock: Clock, admin: Admin) {
    this.#clock = clock;
    this.#admin = admin;
    this.#waiting = new Waiters(clock);
    this.#timeout = new StepTimeout(clock, limits);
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
    const attempt = this.#timeout.begin();
    this.#admin(listKeyspaces, attempt.limitMs, (outcome) => {
      const isLengthened = attempt.end(outcome.kind === "ok");
      // The callers wait on until their own deadlines, unless placement has said that it is unavailable.
      if (isLengthened && outcome.kind === "error" && outcome.code === "timeout") return this.#send();
      this.#isRequesting = false;
      if (outcome.kind === "ok") {
        const names = (outcome.body as { items: readonly { name: string }[] }).items.map(({ name }) => name);
        const trustedUntilMs = Math.min(sentAtMs + keyspaceListTrustMs, this.#distrustedAtMs);
        this.#last = { listing: { kind: "listed", names }, trustedUntilMs };
      } else {
        const trustedUntilMs = this.#clock.nowMs() + keyspaceListTrustMs;
        this.#last = {
          listing: { kind: "failed", detail: this.#timeout.explain(outcome.detail) },
          trustedUntilMs,
        };
      }
      this.#waiting.release();
    });
  }
}
