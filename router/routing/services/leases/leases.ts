import { decodeLeaseMembers, keyAfter, type LeaseId, type LeaseMember, leaseRowKey } from "#proto";
import type { Random } from "#runtime";
import { standbyFailure } from "../../core/admission/standby-gate.ts";
import type { Requested } from "../../core/calls/in-flight.ts";
import type { Failure, TxnOutcome } from "../../core/outcome.ts";
import { type Procedure, rejection, run } from "../../core/procedure.ts";
import type { RouteCache } from "../../core/routes/route-cache.ts";
import { unlessStale } from "../../core/routes/staleness.ts";
import type { TxnIntent } from "../../core/txn.ts";
import { Attacher, noSuchLeaseText } from "./attach.ts";
import { Calls, type LeaseBackend } from "./calls.ts";
import { Granter, type GrantIntent } from "./grant.ts";
import { LeaseLimit } from "./limit.ts";
import { checkMembers, readMembers } from "./members.ts";
import { Pruner } from "./pruner.ts";
import { Reaper } from "./reaper.ts";
import { deleteKeys, endLease } from "./revoke.ts";
import { decodeLease, findLease, type Lease, leaseRange } from "./rows.ts";
import { scanRows } from "./scan-rows.ts";
import { SharedReads } from "./shared-reads.ts";

export interface LeaseIntent extends Requested {
  readonly lease: LeaseId;
  readonly timeoutMs: number;
}

export interface RevokeIntent extends LeaseIntent {
  /** If given, the lease is revoked only if this holds for every attached key. */
  readonly mayDelete?: ((member: LeaseMember) => boolean) | undefined;
}

export interface ListIntent extends Requested {
  /** Lists the leases whose id is greater. */
  readonly after?: LeaseId | undefined;
  readonly limit: number;
  readonly countsKeys?: boolean;
  readonly timeoutMs: number;
}

export type GrantOutcome = ({ readonly kind: "granted" } & Lease) | Failure;
export type RenewOutcome = ({ readonly kind: "renewed" } & Lease) | Failure;
export type ShowOutcome =
  ({ readonly kind: "shown"; readonly keys: readonly LeaseMember[] } & Lease) | Failure;
export type FindOutcome = { readonly kind: "read"; readonly found: Lease | undefined } | Failure;
export type RevokeOutcome = { readonly kind: "revoked"; readonly existed: boolean } | Failure;
/** `keyCount` is the length of the member list, which the pruner shortens after a key has left. */
type ListedLease = Lease & { readonly keyCount?: number };
/** `next` is the `after` of the next page; it is absent on the last one. */
export type ListOutcome =
  | { readonly kind: "listed"; readonly leases: readonly ListedLease[]; readonly next?: LeaseId | undefined }
  | Failure;

export interface LeasesOptions extends LeaseBackend {
  readonly random: Random;
  readonly cache: Pick<RouteCache, "isStandby" | "mayBeStale">;
}

/** What request handlers use. */
export type LeaseApi = Pick<
  Leases,
  "grant" | "renew" | "revoke" | "find" | "show" | "list" | "stats" | "pendingCleanups"
>;

/** Grants, renews and revokes leases, which are rows of the internal keyspace (ADR 31). */
export class Leases {
  /** Counters of this router. */
  readonly stats = { granted: 0, renewed: 0, revoked: 0 };
  readonly reaper: Reaper;
  readonly pruner: Pruner;
  readonly limit: LeaseLimit;
  readonly #options: LeasesOptions;
  readonly #granter: Granter;
  readonly #attacher: Attacher;

  constructor(options: LeasesOptions) {
    this.#options = options;
    const reads = new SharedReads(options);
    this.reaper = new Reaper(options, reads);
    this.pruner = new Pruner(options, reads);
    this.limit = new LeaseLimit(options);
    this.#granter = new Granter(this.limit, options.random);
    this.#attacher = new Attacher(this.pruner);
  }

  /** Ended leases whose keys this node still has to delete. */
  get pendingCleanups(): number {
    return this.reaper.backlog;
  }

  grant(intent: GrantIntent, done: (outcome: GrantOutcome) => void): void {
    this.#write(intent, (calls) => this.#grant(calls, intent), done);
  }

  /** Restarts the TTL. Fails with `no_such_lease` once the lease has ended. */
  renew(intent: LeaseIntent, done: (outcome: RenewOutcome) => void): void {
    this.#write(intent, (calls) => this.#renew(calls, intent.lease), done);
  }

  /** Ends the lease, and reports success once its keys are gone. */
  revoke(intent: RevokeIntent, done: (outcome: RevokeOutcome) => void): void {
    this.#write(intent, (calls) => this.#revoke(calls, intent), done);
  }

  /** Reads a lease without its keys. `found` is undefined once it has ended. */
  find(intent: LeaseIntent, done: (outcome: FindOutcome) => void): void {
    this.#run(intent, (calls) => find(calls, intent.lease), done);
  }

  /** Reads a lease and each of its keys, so the list of keys does not describe one instant. */
  show(intent: LeaseIntent, done: (outcome: ShowOutcome) => void): void {
    this.#run(intent, (calls) => show(calls, intent.lease), done);
  }

  /** Reads one page of the live leases, in the order of their ids. */
  list(intent: ListIntent, done: (outcome: ListOutcome) => void): void {
    this.#run(intent, (calls) => list(calls, intent), done);
  }

  /** Runs a transaction in which a put has a lease. `Router.execute` calls this. */
  attach(intent: TxnIntent, done: (outcome: TxnOutcome) => void): void {
    this.#write(intent, (calls) => this.#attacher.execute(calls, intent), done);
  }

  /** A standby accepts changes of the internal keyspace, so that leases can end. It rejects users' here. */
  #write<Outcome>(
    intent: { readonly timeoutMs: number },
    procedure: (calls: Calls) => Procedure<Outcome | Failure>,
    done: (outcome: Outcome | Failure) => void,
  ): void {
    const { cache } = this.#options;
    if (cache.isStandby) done(unlessStale(cache, standbyFailure));
    else this.#run(intent, procedure, done);
  }

  #run<Outcome>(
    { timeoutMs, requester }: Requested & { readonly timeoutMs: number },
    procedure: (calls: Calls) => Procedure<Outcome | Failure>,
    done: (outcome: Outcome | Failure) => void,
  ): void {
    run(procedure(new Calls(this.#options, timeoutMs, requester)), done);
  }

  *#renew(calls: Calls, lease: LeaseId): Procedure<RenewOutcome> {
    const found = yield* readLease(calls, lease);
    if (found.ttlMs === undefined) return { kind: "renewed", ...found };
    const lifetime = { kind: "for", ms: found.ttlMs } as const;
    const touch = { kind: "touch", key: leaseRowKey("lease", lease), lifetime } as const;
    const result = yield* calls.execute({ then: [touch] });
    const touched = result.kind === "applied" ? result.results[0] : undefined;
    if (touched?.kind !== "touched") throw rejection("no_such_lease", noSuchLeaseText(lease));
    this.stats.renewed++;
    return { kind: "renewed", ...found, expiresMs: touched.expiresMs };
  }

  *#grant(calls: Calls, intent: GrantIntent): Procedure<GrantOutcome> {
    const lease = yield* this.#granter.grant(calls, intent);
    this.stats.granted++;
    return { kind: "granted", ...lease };
  }

  *#revoke(calls: Calls, { lease, mayDelete }: RevokeIntent): Procedure<RevokeOutcome> {
    const { existed, list } = yield* endLease(calls, lease, mayDelete);
    if (existed) this.stats.revoked++;
    if (list !== undefined) yield* deleteKeys(calls, this.reaper, lease, list);
    return { kind: "revoked", existed };
  }
}

function* find(calls: Calls, lease: LeaseId): Procedure<FindOutcome> {
  return { kind: "read", found: yield* findLease(calls, lease) };
}

function* readLease(calls: Calls, lease: LeaseId): Procedure<Lease> {
  const found = yield* findLease(calls, lease);
  if (found === undefined) throw rejection("no_such_lease", noSuchLeaseText(lease));
  return found;
}

function* show(calls: Calls, lease: LeaseId): Procedure<ShowOutcome> {
  const members = yield* readMembers(calls, lease);
  const checked = members === undefined ? [] : yield* checkMembers(calls, lease, members);
  const keys = checked
    .filter(({ state }) => state === "attached")
    .map(({ keyspace, key }) => ({ keyspace, key }));
  return { kind: "shown", ...(yield* readLease(calls, lease)), keys };
}

function* list(calls: Calls, { after, limit, countsKeys }: ListIntent): Procedure<ListOutcome> {
  const leases: Lease[] = [];
  const { start, end } = leaseRange();
  const range = { start: after === undefined ? start : leaseRange(after).end, end };
  const hasMore = yield* scanRows(calls, "lease", range, limit, (lease, row) =>
    leases.push(decodeLease(lease, row)),
  );
  const first = leases[0]?.lease;
  const last = leases.at(-1)?.lease;
  const next = hasMore ? last : undefined;
  if (countsKeys !== true || first === undefined || last === undefined)
    return { kind: "listed", leases, next };
  const counts = new Map<LeaseId, number>();
  const lists = { start: leaseRowKey("members", first), end: keyAfter(leaseRowKey("members", last)) };
  yield* scanRows(calls, "members", lists, Number.POSITIVE_INFINITY, (lease, { value }) =>
    counts.set(lease, decodeLeaseMembers(value).members.length),
  );
  return {
    kind: "listed",
    leases: leases.map((one) => ({ ...one, keyCount: counts.get(one.lease) ?? 0 })),
    next,
  };
}
