import {
  type Code,
  type CutStep,
  compareBytes,
  cutLabelsSince,
  hexOf,
  noBytes,
  snapshotsSince,
  snapshotTtlMsMax,
  systemKeyspace,
} from "#proto";
import type { Context } from "../calls/call.ts";
import { type Failure, failureOf, snapshotGoneText } from "../outcome.ts";
import type { KeyRange, KeyspaceRoutes } from "../routes/route-map.ts";
import { cutNameOf, decodeSnapshotId, type SnapshotId, scopeError } from "../routes/snapshot-id.ts";
import type { KeyspaceLookup } from "../transactions/transactions.ts";
import { fanOut, type SpanResult, spansOf } from "./fan-out.ts";
import { type ListedSnapshot, snapshotsIn } from "./listing.ts";
import { Opener, type OpenOutcome } from "./opener.ts";

export interface OpenIntent {
  readonly keyspaces: readonly string[];
  /** User keys. Default: all. */
  readonly range?: KeyRange;
  readonly ttlMs: number;
  /** Identifies the token, if the snapshot is for a backup. It may then exceed `max_open_snapshots`. */
  readonly backupOf?: string | undefined;
  readonly timeoutMs: number;
}

export interface SnapshotRequest {
  readonly id: string;
  readonly timeoutMs: number;
}

/** `expiresMs` is wall clock in ms since 1970. */
export type RenewOutcome = { readonly kind: "renewed"; readonly expiresMs: number } | Failure;
export type CloseOutcome = { readonly kind: "closed"; readonly existed: boolean } | Failure;
export type ListOutcome =
  | { readonly kind: "listed"; readonly snapshots: readonly ListedSnapshot[] }
  | Failure;

/** What the router provides. */
export interface SnapshotsOptions {
  readonly clusterVersion: () => number;
  readonly isClosed: () => boolean;
  readonly lookUp: KeyspaceLookup;
}

const allKeys: KeyRange = { start: noBytes, end: noBytes };
const malformed = "this is not the id of a snapshot";

/**
 * Opens, renews, lists and closes snapshots: the state of many shards at one instant. The router keeps nothing about an open
 * snapshot, because the id describes it. `done` is called exactly once per request.
 */
export class Snapshots {
  readonly #context: Context;
  readonly #options: SnapshotsOptions;
  /** By scope. */
  readonly #openers = new Map<string, Opener>();

  constructor(context: Context, options: SnapshotsOptions) {
    this.#context = context;
    this.#options = options;
  }

  /** The snapshot shows the state at an instant between this call and `done`. */
  open(intent: OpenIntent, done: (outcome: OpenOutcome) => void): void {
    const { range = allKeys, ttlMs, timeoutMs } = intent;
    const names = [...new Set(intent.keyspaces)];
    const isTtlValid = Number.isInteger(ttlMs) && ttlMs >= 1 && ttlMs <= snapshotTtlMsMax;
    const invalid = isTtlValid ? scopeError(names.length, range) : "the TTL of a snapshot is at most 1h";
    if (invalid !== undefined) return done(this.#failure("bad_parameter", invalid));
    const respond = this.#admit(done);
    const backupOf = this.#hasLabels() ? intent.backupOf : undefined;
    if (respond !== undefined)
      this.#resolveAndOpen(names, [], { range, ttlMs, backupOf, timeoutMs }, respond);
  }

  /** Keeps a snapshot open for its TTL from now. */
  renew(request: SnapshotRequest, done: (outcome: RenewOutcome) => void): void {
    const nowMs = Math.floor(this.#context.clock.wallMicros() / 1000);
    const stepOf = (name: string, { ttlMs }: SnapshotId): CutStep => ({ kind: "renew", name, ttlMs });
    this.#inAllShards<RenewOutcome>(request, stepOf, done, (results, { ttlMs }) =>
      results.length > 0 && results.every(({ result }) => result.kind === "done")
        ? { kind: "renewed", expiresMs: nowMs + ttlMs }
        : this.#failure("snapshot_gone", snapshotGoneText),
    );
  }

  close(request: SnapshotRequest, done: (outcome: CloseOutcome) => void): void {
    this.#inAllShards<CloseOutcome>(request, (name) => ({ kind: "close", names: [name] }), done, closedOf);
  }

  /** Closes the snapshot that `list` returned with this name. Only an id tells its shards, so all are asked. */
  closeNamed(name: string, timeoutMs: number, done: (outcome: CloseOutcome) => void): void {
    const respond = this.#admit(done);
    if (respond === undefined) return;
    const step = { kind: "close", names: [name] } as const;
    this.#fanOut(this.#context.cache.keyspaces(), allKeys, step, timeoutMs, respond, closedOf);
  }

  /** Lists the snapshots that the leaders of all shards, or of one keyspace's, have open. */
  list(
    { keyspace, timeoutMs }: { readonly keyspace?: string | undefined; readonly timeoutMs: number },
    done: (outcome: ListOutcome) => void,
  ): void {
    const respond = this.#admit(done, cutLabelsSince, "lists of snapshots");
    if (respond === undefined) return;
    const listIn = (keyspaces: readonly KeyspaceRoutes[], leftMs: number): void =>
      this.#fanOut<ListOutcome>(keyspaces, allKeys, { kind: "list" }, leftMs, respond, (results) => ({
        kind: "listed",
        snapshots: snapshotsIn(results),
      }));
    if (keyspace === undefined) return listIn(this.#context.cache.keyspaces(), timeoutMs);
    this.#options.lookUp(
      { keyspace, timeoutMs },
      (routes, leftMs) => listIn([routes], leftMs),
      (code, detail) => respond(this.#failure(code, detail)),
    );
  }

  /** The names of a snapshot's keyspaces, with undefined for each unknown one, and its range; undefined for an invalid id. */
  scopeOf(
    id: string,
  ): { readonly keyspaces: readonly (string | undefined)[]; readonly range: KeyRange } | undefined {
    const decoded = decodeSnapshotId(id);
    if (decoded === undefined) return undefined;
    const keyspaces = decoded.keyspaces.map((one) => this.#context.cache.keyspaceById(one)?.descriptor.name);
    return { keyspaces, range: decoded.range };
  }

  /** Returns the reason why the user keys from `start` to `end` cannot be read in the snapshot, if there is one. */
  checkRead(id: string, { descriptor }: KeyspaceRoutes, { start, end }: KeyRange): Failure | undefined {
    const decoded = decodeSnapshotId(id);
    if (decoded === undefined) return this.#failure("bad_parameter", malformed);
    if (!decoded.keyspaces.includes(descriptor.id))
      return this.#failure("bad_parameter", `the snapshot does not cover keyspace ${descriptor.name}`);
    const { range } = decoded;
    const endsInside = range.end.length === 0 || (end.length > 0 && compareBytes(end, range.end) <= 0);
    if (compareBytes(start, range.start) < 0 || !endsInside)
      return this.#failure("bad_parameter", "the request reads keys outside the snapshot's prefix or range");
    return this.#versionFailure();
  }

  /** Fails the callers that wait for a snapshot. */
  expire(detail: string): void {
    for (const opener of [...this.#openers.values()]) opener.expire(detail);
  }

  #resolveAndOpen(
    names: readonly string[],
    found: readonly KeyspaceRoutes[],
    intent: Required<Omit<OpenIntent, "keyspaces">>,
    done: (outcome: OpenOutcome) => void,
  ): void {
    const keyspace = names[found.length];
    if (keyspace === undefined)
      return this.#openerOf(found, intent.range, intent.backupOf).add(intent.ttlMs, intent.timeoutMs, done);
    const next = (routes: KeyspaceRoutes, timeoutMs: number): void =>
      this.#resolveAndOpen(names, [...found, routes], { ...intent, timeoutMs }, done);
    this.#options.lookUp({ ...intent, keyspace }, next, (code, detail) => done(this.#failure(code, detail)));
  }

  #openerOf(unsorted: readonly KeyspaceRoutes[], range: KeyRange, backupOf: string | undefined): Opener {
    const keyspaces = [...unsorted].sort((a, b) => a.descriptor.id - b.descriptor.id);
    const scope = `${keyspaces.map(({ descriptor }) => descriptor.id)} ${hexOf(range.start)} ${hexOf(range.end)} ${backupOf}`;
    let opener = this.#openers.get(scope);
    if (opener === undefined) {
      const onIdle = (): void => void this.#openers.delete(scope);
      const { isClosed } = this.#options;
      const hasLabels = this.#hasLabels;
      opener = new Opener(this.#context, { keyspaces, range, backupOf, hasLabels, isClosed, onIdle });
      this.#openers.set(scope, opener);
    }
    return opener;
  }

  /** Takes a step in every shard of the snapshot. It skips keyspaces that have been deleted. */
  #inAllShards<Outcome>(
    { id, timeoutMs }: SnapshotRequest,
    stepOf: (name: string, id: SnapshotId) => CutStep,
    done: (outcome: Outcome | Failure) => void,
    outcomeOf: (results: readonly SpanResult[], id: SnapshotId) => Outcome,
  ): void {
    const decoded = decodeSnapshotId(id);
    if (decoded === undefined) return done(this.#failure("bad_parameter", malformed));
    const respond = this.#admit(done);
    if (respond === undefined) return;
    const { cache, clock } = this.#context;
    const deadlineMs = clock.nowMs() + timeoutMs;
    const run = (): void => {
      const step = stepOf(cutNameOf(cache.clusterId, id), decoded);
      this.#fanOut(
        this.#routesOf(decoded),
        decoded.range,
        step,
        deadlineMs - clock.nowMs(),
        respond,
        (results) => outcomeOf(results, decoded),
      );
    };
    // A keyspace may just have been created through another node.
    if (this.#routesOf(decoded).length < decoded.keyspaces.length) cache.afterRefresh(run, timeoutMs);
    else run();
  }

  #fanOut<Outcome>(
    keyspaces: readonly KeyspaceRoutes[],
    range: KeyRange,
    step: CutStep,
    timeoutMs: number,
    done: (outcome: Outcome | Failure) => void,
    outcomeOf: (results: readonly SpanResult[]) => Outcome,
  ): void {
    const { cache, clock } = this.#context;
    const { isClosed } = this.#options;
    if (isClosed() || !cache.loaded) return done(this.#failure("unavailable", "this node has no routes"));
    const steps = keyspaces
      .filter(({ descriptor }) => descriptor.name !== systemKeyspace)
      .flatMap((keyspace) => spansOf(keyspace, range).map((span) => ({ span, step })));
    if (steps.length === 0) return done(outcomeOf([]));
    const options = { deadlineMs: clock.nowMs() + timeoutMs, stopsIfVoid: step.kind === "renew", isClosed };
    fanOut(this.#context, steps, options, (outcome) =>
      done(outcome.kind === "failed" ? outcome : outcomeOf(outcome.results)),
    );
  }

  readonly #hasLabels = (): boolean => this.#options.clusterVersion() >= cutLabelsSince;

  #routesOf({ keyspaces }: SnapshotId): KeyspaceRoutes[] {
    return this.#context.cache.keyspaces().filter(({ descriptor }) => keyspaces.includes(descriptor.id));
  }

  /** @returns `done`, wrapped to end the request's admission; undefined if the request was rejected */
  #admit<Outcome>(
    done: (outcome: Outcome | Failure) => void,
    since?: number,
    what?: string,
  ): typeof done | undefined {
    const { inFlight } = this.#context;
    const failure = this.#options.isClosed()
      ? this.#failure("unavailable", "this node is shutting down")
      : this.#versionFailure(since, what);
    if (failure !== undefined || !inFlight.enter(0)) {
      done(failure ?? this.#failure("too_busy", "this router has too many requests or bytes in flight"));
      return undefined;
    }
    return (outcome) => {
      inFlight.leave(0);
      done(outcome);
    };
  }

  /** An older node would not know the steps, and would read its live rows in place of a cut (R11). */
  #versionFailure(since = snapshotsSince, what = "snapshots"): Failure | undefined {
    const version = this.#options.clusterVersion();
    if (version >= since) return undefined;
    const detail = `${what} need cluster version ${since}, and the cluster is at ${version}: a node runs an older version`;
    return this.#failure("unavailable", detail);
  }

  #failure(code: Code, detail: string): Failure {
    return failureOf(this.#context.stats, code, detail, { attempts: 0 });
  }
}

function closedOf(results: readonly SpanResult[]): Exclude<CloseOutcome, Failure> {
  return { kind: "closed", existed: results.some(({ result }) => result.kind === "done") };
}
