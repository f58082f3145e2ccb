import {
  barrierStepMsMax,
  type Code,
  type CutOwnership,
  type CutStep,
  containsRange,
  hexOf,
  type KeyspaceDescriptor,
  snapshotTtlMsMax,
  systemKeyspace,
} from "#proto";
import { type StepLimits, StepTimeout } from "#runtime";
import type { LoadGate } from "../../core/admission/load-gate.ts";
import { awaitShards } from "../../core/calls/await-shard.ts";
import type { Context, ShardAddress } from "../../core/calls/call.ts";
import { inFlightFullText, type Requested, type Requester } from "../../core/calls/in-flight.ts";
import { type Failure, failureOf, snapshotGoneText, tooBusy } from "../../core/outcome.ts";
import { type Procedure, ProcedureFailure, run, wait } from "../../core/procedure.ts";
import { allKeys } from "../../core/routes/key-ranges.ts";
import type { KeyspaceLookup } from "../../core/routes/keyspace-lookup.ts";
import type { KeyRange, KeyspaceRoutes } from "../../core/routes/route-map.ts";
import { cutNameOf, decodeSnapshotId, type SnapshotId, scopeError } from "../../core/routes/snapshot-id.ts";
import { unlessStale } from "../../core/routes/staleness.ts";
import { type FanOutOutcome, fanOut, type SpanResult, spansOf } from "./fan-out.ts";
import { type ListedSnapshot, snapshotsIn } from "./listing.ts";
import { type Blocked, type OpenOutcome, SnapshotOpener } from "./opener.ts";

export interface OpenIntent extends TimedRequest {
  readonly keyspaces: readonly string[];
  /** User keys. Default: all. */
  readonly range?: KeyRange;
  readonly ttlMs: number;
  /** Identifies the token, if the snapshot is for a backup. It may then exceed `max_open_snapshots`. */
  readonly backupOf?: string | undefined;
  /** Identifies the principal. If others hold the places, it may use the reserve above that limit (R86). */
  readonly owner?: string | undefined;
}

interface TimedRequest extends Requested {
  readonly timeoutMs: number;
}

export interface SnapshotRequest extends TimedRequest {
  readonly id: string;
}

/** `expiresMs` is wall clock in ms since 1970. */
export type RenewOutcome = { readonly kind: "renewed"; readonly expiresMs: number } | Failure;
export type CloseOutcome = { readonly kind: "closed"; readonly existed: boolean } | Failure;
export type ListOutcome =
  { readonly kind: "listed"; readonly snapshots: readonly ListedSnapshot[] } | Failure;

/** What the router provides. */
export interface SnapshotsOptions {
  readonly whyClosed: () => string | undefined;
  readonly keyspaces: KeyspaceLookup;
  readonly loadGate: LoadGate;
}

/** An admitted request. Its calls wait for unavailable shards on behalf of its permit (R111). */
interface Admitted {
  readonly deadlineMs: number;
  readonly requester: Requester;
}

type Results = Procedure<readonly SpanResult[]>;

/** The leaders set the first limit, by `snapshot_pause_ms`. */
const barrierLimits: StepLimits = { name: "the pause of the shards", firstMs: 0, maxMs: barrierStepMsMax };

const malformed = "this is not the id of a snapshot";

/**
 * Opens, renews, lists and closes snapshots: the state of many shards at one instant. The router keeps
 * nothing about an open snapshot, because the id describes it. `done` is called exactly once per request.
 */
export class Snapshots {
  readonly #context: Context;
  readonly #options: SnapshotsOptions;
  /** The opener of each scope. */
  readonly #openers = new Map<string, SnapshotOpener>();
  /** All openers share it, so a caller that repeats its request does not begin with the first limit again. */
  readonly #stepTimeout: StepTimeout;

  constructor(context: Context, options: SnapshotsOptions) {
    this.#context = context;
    this.#options = options;
    this.#stepTimeout = new StepTimeout(context.clock, barrierLimits);
  }

  /** The snapshot shows the state at an instant between this call and `done`. */
  open(intent: OpenIntent, done: (outcome: OpenOutcome) => void): void {
    const { range = allKeys, ttlMs } = intent;
    const keyspaces = [...new Set(intent.keyspaces)];
    const isTtlValid = Number.isInteger(ttlMs) && ttlMs >= 1 && ttlMs <= snapshotTtlMsMax;
    const invalid = isTtlValid ? scopeError(keyspaces.length, range) : "the TTL of a snapshot is at most 1h";
    if (invalid !== undefined) return done(this.#failure("bad_parameter", invalid));
    const ownership = { backupOf: intent.backupOf, owner: intent.owner };
    this.#run(intent, (admitted) => this.#open(admitted, { keyspaces, range, ttlMs }, ownership), done);
  }

  /** Keeps a snapshot open for its TTL from now. */
  renew(request: SnapshotRequest, done: (outcome: RenewOutcome) => void): void {
    const decoded = decodeSnapshotId(request.id);
    if (decoded === undefined) done(this.#failure("bad_parameter", malformed));
    else this.#run(request, (admitted) => this.#renew(admitted, request.id, decoded), done);
  }

  close(request: SnapshotRequest, done: (outcome: CloseOutcome) => void): void {
    const decoded = decodeSnapshotId(request.id);
    if (decoded === undefined) return done(this.#failure("bad_parameter", malformed));
    const stepOf = (name: string): CutStep => ({ kind: "close", names: [name] });
    this.#run(request, (admitted) => closed(this.#inScope(admitted, request.id, decoded, stepOf)), done);
  }

  /** Closes the snapshot that `list` returned with this name. A name has no scope, so all shards get it. */
  closeNamed(name: string, request: TimedRequest, done: (outcome: CloseOutcome) => void): void {
    const { cache } = this.#context;
    const step = { kind: "close", names: [name] } as const;
    this.#run(request, (admitted) => closed(this.#fanOut(admitted, cache.keyspaces(), allKeys, step)), done);
  }

  /** Lists the snapshots that the leaders of all shards, or of one keyspace's, have open. */
  list(
    request: TimedRequest & { readonly keyspace?: string | undefined },
    done: (outcome: ListOutcome) => void,
  ): void {
    this.#run(request, (admitted) => this.#list(admitted, request.keyspace), done);
  }

  /** A snapshot's range and keyspace names (undefined for each unknown one); undefined for an invalid id. */
  scopeOf(
    id: string,
  ): { readonly keyspaces: readonly (string | undefined)[]; readonly range: KeyRange } | undefined {
    const decoded = decodeSnapshotId(id);
    if (decoded === undefined) return undefined;
    const keyspaces = decoded.keyspaces.map((one) => this.#context.cache.keyspaceById(one)?.descriptor.name);
    return { keyspaces, range: decoded.range };
  }

  /** Returns the reason, if any, why a range of user keys cannot be read in the snapshot. */
  checkRead(id: string, { descriptor }: KeyspaceRoutes, keys: KeyRange): Failure | undefined {
    const decoded = decodeSnapshotId(id);
    if (decoded === undefined) return this.#failure("bad_parameter", malformed);
    if (!decoded.keyspaces.includes(descriptor.id)) return this.#uncovered(decoded, descriptor);
    if (!containsRange(decoded.range, keys))
      return this.#failure("bad_parameter", "the request reads keys outside the snapshot's prefix or range");
    return undefined;
  }

  /** Fails the callers that wait for a snapshot. */
  expire(detail: string): void {
    for (const opener of [...this.#openers.values()]) opener.expire(detail);
  }

  /** A keyspace that was created again has a higher id, and the snapshot may cover another of that name. */
  #uncovered({ keyspaces }: SnapshotId, { id, name }: KeyspaceDescriptor): Failure {
    const { cache } = this.#context;
    const unknown = keyspaces.filter((covered) => cache.keyspaceById(covered) === undefined);
    if (unknown.some((covered) => covered < id))
      return this.#failure(
        "snapshot_gone",
        `the snapshot covers a deleted keyspace, not the present ${name}`,
      );
    const failure = this.#failure("bad_parameter", `the snapshot does not cover keyspace ${name}`);
    return unknown.length > 0 ? unlessStale(cache, failure) : failure;
  }

  *#open(
    { deadlineMs, requester }: Admitted,
    { keyspaces, range, ttlMs }: Pick<OpenIntent, "keyspaces" | "ttlMs"> & { readonly range: KeyRange },
    ownership: CutOwnership,
  ): Procedure<OpenOutcome> {
    const { clock } = this.#context;
    const { loadGate } = this.#options;
    yield* loadGate.pass(deadlineMs);
    const found: KeyspaceRoutes[] = [];
    for (const name of keyspaces) found.push(yield* this.#find(name, deadlineMs));
    let addresses: readonly ShardAddress[] = found
      .flatMap((keyspace) => spansOf(keyspace, range))
      .map(({ keyspace, start }) => ({ keyspace, key: start }));
    for (;;) {
      const failure = yield* awaitShards(this.#context, addresses, deadlineMs, requester);
      if (failure !== undefined) return { ...failure, code: "unavailable", retryAfterMs: 1_000 };
      const opener = this.#openerOf(found, range, ownership);
      const outcome = yield* wait<OpenOutcome | Blocked>((done) =>
        opener.add(ttlMs, deadlineMs - clock.nowMs(), done),
      );
      // A snapshot would keep the incomplete data of a load that has begun meanwhile (R82).
      if (outcome.kind === "opened") yield* loadGate.pass(deadlineMs);
      if (outcome.kind !== "blocked") return outcome;
      addresses = this.#addressesOf(outcome);
    }
  }

  /** Empty if the shard no longer exists. */
  #addressesOf(blocked: Blocked): ShardAddress[] {
    const { cache } = this.#context;
    const shard = cache.shard(blocked.shard)?.shard;
    const keyspace = shard && cache.keyspaceById(shard.keyspace);
    return shard && keyspace ? [{ keyspace, key: shard.start }] : [];
  }

  *#renew(admitted: Admitted, id: string, decoded: SnapshotId): Procedure<RenewOutcome> {
    const { ttlMs } = decoded;
    const expiresMs = Math.floor(this.#context.clock.wallMicros() / 1000) + ttlMs;
    const results = yield* this.#inScope(admitted, id, decoded, (name) => ({
      kind: "renew",
      cut: { name, ttlMs },
    }));
    const isOpen = results.length > 0 && results.every(({ result }) => result.kind === "done");
    return isOpen ? { kind: "renewed", expiresMs } : this.#failure("snapshot_gone", snapshotGoneText);
  }

  *#list(admitted: Admitted, name: string | undefined): Procedure<ListOutcome> {
    const { cache } = this.#context;
    const keyspaces = name === undefined ? cache.keyspaces() : [yield* this.#find(name, admitted.deadlineMs)];
    const results = yield* this.#fanOut(admitted, keyspaces, allKeys, { kind: "list" });
    return { kind: "listed", snapshots: snapshotsIn(results) };
  }

  *#find(name: string, deadlineMs: number): Procedure<KeyspaceRoutes> {
    const found = yield* this.#options.keyspaces.find(name, deadlineMs);
    if ("code" in found) throw new ProcedureFailure(this.#failure(found.code, found.detail));
    return found;
  }

  #openerOf(unsorted: readonly KeyspaceRoutes[], range: KeyRange, ownership: CutOwnership): SnapshotOpener {
    const keyspaces = [...unsorted].sort((a, b) => a.descriptor.id - b.descriptor.id);
    const scope = `${keyspaces.map(({ descriptor }) => descriptor.id)} ${hexOf(range.start)} ${hexOf(range.end)} ${ownership.backupOf} ${ownership.owner}`;
    return this.#openers.getOrInsertComputed(scope, () => {
      const onIdle = (): void => void this.#openers.delete(scope);
      const shared = { stepTimeout: this.#stepTimeout, isClosed: this.#isClosed };
      return new SnapshotOpener(this.#context, { keyspaces, range, ownership, onIdle, ...shared });
    });
  }

  /** Takes a step in every shard of the snapshot. It skips keyspaces that have been deleted. */
  *#inScope(admitted: Admitted, id: string, scope: SnapshotId, stepOf: (name: string) => CutStep): Results {
    const { cache } = this.#context;
    const known = (): KeyspaceRoutes[] =>
      cache.keyspaces().filter(({ descriptor }) => scope.keyspaces.includes(descriptor.id));
    const isMissing = (): boolean => known().length < scope.keyspaces.length;
    const failure = yield* this.#options.keyspaces.catchUp(isMissing, admitted.deadlineMs);
    if (failure !== undefined) throw new ProcedureFailure(this.#failure(failure.code, failure.detail));
    return yield* this.#fanOut(admitted, known(), scope.range, stepOf(cutNameOf(cache.clusterId, id)));
  }

  *#fanOut(
    admitted: Admitted,
    keyspaces: readonly KeyspaceRoutes[],
    range: KeyRange,
    step: CutStep,
  ): Results {
    const isClosed = this.#isClosed;
    if (isClosed() || !this.#context.cache.loaded)
      throw new ProcedureFailure(this.#failure("unavailable", "this node has no routes"));
    const steps = keyspaces
      .filter(({ descriptor }) => descriptor.name !== systemKeyspace)
      .flatMap((keyspace) => spansOf(keyspace, range).map((span) => ({ span, step })));
    if (steps.length === 0) return [];
    const options = { ...admitted, stopsIfVoid: step.kind === "renew", isClosed };
    const outcome = yield* wait<FanOutOutcome>((done) => fanOut(this.#context, steps, options, done));
    if (outcome.kind === "failed") throw new ProcedureFailure(outcome);
    return outcome.results;
  }

  readonly #isClosed = (): boolean => this.#options.whyClosed() !== undefined;

  /** Admits a request, and runs its procedure. */
  #run<Outcome>(
    { timeoutMs, requester }: TimedRequest,
    procedureOf: (admitted: Admitted) => Procedure<Outcome | Failure>,
    done: (outcome: Outcome | Failure) => void,
  ): void {
    const { clock, inFlight, stats } = this.#context;
    const whyClosed = this.#options.whyClosed();
    if (whyClosed !== undefined) return done(this.#failure("unavailable", whyClosed));
    const permit = inFlight.admit(0, requester);
    if (permit === undefined) return done(tooBusy(stats, "router_in_flight", inFlightFullText));
    run(procedureOf({ deadlineMs: clock.nowMs() + timeoutMs, requester: permit }), (outcome) => {
      permit.release();
      done(outcome);
    });
  }

  #failure(code: Code, detail: string): Failure {
    return failureOf(this.#context.stats, code, detail, { attempts: 0 });
  }
}

function* closed(results: Results): Procedure<CloseOutcome> {
  return { kind: "closed", existed: (yield* results).some(({ result }) => result.kind === "done") };
}
