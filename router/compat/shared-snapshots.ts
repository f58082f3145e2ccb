import type { Failure, OpenOutcome, Router } from "#router/routing";
import type { Clock } from "#runtime";

/** A snapshot is renewed while it has readers. The TTL ends one that the router fails to close. */
const ttlMs = 30_000;
const renewMs = ttlMs / 3;
/** The timeout of a renewal or a close. */
const stepTimeoutMs = 5_000;
/** How many snapshots of one keyspace a process keeps open, however many requests wait. */
const openMax = 2;

export interface SharedSnapshotsOptions {
  readonly snapshots: Pick<Router["snapshots"], "open" | "renew" | "close">;
  readonly clock: Clock;
  readonly keyspace: string;
  /** The snapshots serve all tokens, so they take their places under a name of their own. */
  readonly owner: string;
}

/** The requests that read in one snapshot. */
interface Group {
  readonly opened: PromiseWithResolvers<OpenOutcome>;
  readonly readers: Promise<unknown>[];
  /** The longest time that any of them had left when it joined. */
  timeoutMs: number;
}

/**
 * Opens snapshots of one keyspace, one at a time. All requests that arrive before the opening of one begins
 * share it, so it shows an instant after each of them began. Thousands of requests can arrive together, and
 * a snapshot for each would exceed `max_open_snapshots`.
 */
export class SharedSnapshots {
  readonly #options: SharedSnapshotsOptions;
  #next: Group | undefined;
  #isOpening = false;
  /** The snapshots that are open or being opened. */
  #count = 0;

  constructor(options: SharedSnapshotsOptions) {
    this.#options = options;
  }

  /** Runs `read` with the id of an open snapshot. */
  use<Result>(timeoutMs: number, read: (id: string) => Promise<Result>): Promise<Result | Failure> {
    this.#next ??= { opened: Promise.withResolvers(), readers: [], timeoutMs };
    const group = this.#next;
    group.timeoutMs = Math.max(group.timeoutMs, timeoutMs);
    const result = group.opened.promise.then<Result | Failure>((outcome) =>
      outcome.kind === "failed" ? outcome : read(outcome.id),
    );
    group.readers.push(result);
    void Promise.resolve().then(() => this.#serveNext());
    return result;
  }

  async #serveNext(): Promise<void> {
    const group = this.#next;
    if (group === undefined || this.#isOpening || this.#count === openMax) return;
    const { snapshots, keyspace, owner } = this.#options;
    this.#next = undefined;
    this.#isOpening = true;
    this.#count += 1;
    snapshots.open({ keyspaces: [keyspace], ttlMs, owner, timeoutMs: group.timeoutMs }, group.opened.resolve);
    const outcome = await group.opened.promise;
    this.#isOpening = false;
    void this.#serveNext();
    if (outcome.kind === "opened") await this.#keepOpen(outcome.id, group.readers);
    this.#count -= 1;
    void this.#serveNext();
  }

  /** Renews the snapshot until its readers have ended, and then closes it. */
  async #keepOpen(id: string, readers: readonly Promise<unknown>[]): Promise<void> {
    const { snapshots, clock } = this.#options;
    const request = { id, timeoutMs: stepTimeoutMs };
    const renew = (): void => {
      cancelRenewal = clock.after(renewMs, renew);
      snapshots.renew(request, () => {});
    };
    let cancelRenewal = clock.after(renewMs, renew);
    await Promise.allSettled(readers);
    cancelRenewal();
    await new Promise((resolve) => snapshots.close(request, resolve));
  }
}
