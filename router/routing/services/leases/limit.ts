import { defaultSettings, type LeaseId, type Settings } from "#proto";
import { addCount, plural, Waiters } from "#runtime";
import type { Failure } from "../../core/outcome.ts";
import { isFailure, type Procedure, run, wait } from "../../core/procedure.ts";
import { Calls, type LeaseBackend } from "./calls.ts";
import { decodeLease, leaseRange } from "./rows.ts";
import { scanRows } from "./scan-rows.ts";

/** The principal that requests a lease. */
export interface LeaseOwner {
  readonly name: string;
  /** It has presented a stored token. */
  readonly isStored: boolean;
}

const settings = ["max_leases_per_token", "max_leases_per_file_token"] as const;
type Limits = Pick<Settings, (typeof settings)[number]>;

/** A process counts again once it has granted this fraction of what the last count left to an owner. */
const recountShare = 1 / 16;
/** The pause after a count. It grows with the rows that were read, which bounds the load from counting. */
const pauseMsMin = 1_000;
const pauseMsPerLease = 0.1;
/** How long a grant waits for a count, before it is judged by the previous one. */
const waitMsMax = 1_000;
const countTimeoutMs = 600_000;

/**
 * Limits the live leases of each principal (R86). A lease's row names its owner, and each process counts
 * those rows when its grants make that necessary. No count is stored, so none can drift from the rows.
 */
export class LeaseLimit {
  readonly #backend: LeaseBackend;
  #limits: Limits = defaultSettings;
  /** The number of leases by owner, as of the last complete count. */
  #counted: ReadonlyMap<string, number> = new Map();
  /** This process's grants that the last count may have missed, and their number by owner. */
  readonly #recent = new Map<LeaseId, { readonly name: string; isPending: boolean }>();
  readonly #added = new Map<string, number>();
  /** The grants that wait for the running count; undefined if none runs. */
  #waiting: Waiters | undefined;
  #nextCountMs = Number.NEGATIVE_INFINITY;
  /** Only the first grants wait for a count, so that an unavailable shard does not delay all of them. */
  #isStarting = true;

  constructor(backend: LeaseBackend) {
    this.#backend = backend;
  }

  /** Grants without a limit are not tracked, so a new limit starts with a count. */
  configure(limits: Limits): void {
    if (settings.some((name) => limits[name] !== this.#limits[name])) {
      this.#isStarting = true;
      this.#nextCountMs = Number.NEGATIVE_INFINITY;
    }
    this.#limits = limits;
  }

  /**
   * Takes a place for a lease. Unless that fails, the caller must call `settle` after its grant.
   * @param leftMs - until the grant's deadline
   */
  *take({ name, isStored }: LeaseOwner, lease: LeaseId, leftMs: number): Procedure<Failure | undefined> {
    const setting = isStored ? "max_leases_per_token" : "max_leases_per_file_token";
    const limit = this.#limits[setting];
    if (limit === 0 || this.#recent.has(lease)) return undefined;
    const room = limit - (this.#counted.get(name) ?? 0);
    if (this.#isStarting || (this.#added.get(name) ?? 0) + 1 >= room * recountShare) this.#count();
    const waiting = this.#waiting;
    if (waiting !== undefined && (this.#isStarting || this.#heldBy(name) >= limit))
      yield* wait((done) => waiting.add(Math.min(waitMsMax, leftMs / 2), done));
    this.#isStarting = false;
    if (this.#recent.has(lease)) return undefined;
    if (this.#heldBy(name) >= limit) {
      const detail = `the token ${name} holds about ${plural(this.#heldBy(name), "lease")}, Consul sessions included, and the limit ${setting} is ${limit}: revoke some, let them expire, or raise it with kvorum config set`;
      const retryAfterMs = pauseMsMin;
      return {
        kind: "failed",
        code: "too_many_leases",
        detail,
        outcome: "not_applied",
        retryAfterMs,
        attempts: 0,
      };
    }
    this.#recent.set(lease, { name, isPending: true });
    addCount(this.#added, name, 1);
    return undefined;
  }

  /** @param mayExist - false if the grant was certainly not applied */
  settle(lease: LeaseId, mayExist: boolean): void {
    const grant = this.#recent.get(lease);
    if (grant?.isPending !== true) return;
    if (mayExist) grant.isPending = false;
    else this.#forget(lease);
  }

  #heldBy(name: string): number {
    return (this.#counted.get(name) ?? 0) + (this.#added.get(name) ?? 0);
  }

  #forget(lease: LeaseId): void {
    const grant = this.#recent.get(lease);
    this.#recent.delete(lease);
    if (grant !== undefined) addCount(this.#added, grant.name, -1);
  }

  /** Starts a count, unless one is running or the pause after the last has not ended. */
  #count(): void {
    const { clock } = this.#backend;
    if (this.#waiting !== undefined || clock.nowMs() < this.#nextCountMs) return;
    const waiting = new Waiters(clock);
    this.#waiting = waiting;
    // The scan is linearizable, so it finds each of these unless it has ended.
    const covered = [...this.#recent].flatMap(([lease, { isPending }]) => (isPending ? [] : [lease]));
    const counted = new Map<string, number>();
    let rows = 0;
    const calls = new Calls(this.#backend, countTimeoutMs);
    const scan = scanRows(calls, "lease", leaseRange(), Number.POSITIVE_INFINITY, (lease, row) => {
      const { owner } = decodeLease(lease, row);
      rows += 1;
      if (owner !== undefined) addCount(counted, owner, 1);
      if (this.#recent.has(lease)) covered.push(lease);
    });
    run(scan, (outcome) => {
      if (!isFailure(outcome)) {
        this.#counted = counted;
        for (const lease of covered) this.#forget(lease);
      }
      this.#waiting = undefined;
      this.#nextCountMs = clock.nowMs() + pauseMsMin + rows * pauseMsPerLease;
      waiting.release();
    });
  }
}
