import {
  type Code,
  type CutStep,
  compareBytes,
  hexOf,
  noBytes,
  snapshotsSince,
  snapshotTtlMsMax,
} from "#proto";
import type { Context } from "../calls/call.ts";
import { type Failure, failureOf, snapshotGoneText } from "../outcome.ts";
import type { KeyRange, KeyspaceRoutes } from "../routes/route-map.ts";
import { cutNameOf, decodeSnapshotId, type SnapshotId, scopeError } from "../routes/snapshot-id.ts";
import type { KeyspaceLookup } from "../transactions/transactions.ts";
import { fanOut, type SpanResult, spansOf } from "./fan-out.ts";
import { Opener, type OpenOutcome } from "./opener.ts";

export interface OpenIntent {
  readonly keyspaces: readonly string[];
  /** User keys. Default: all. */
  readonly range?: KeyRange;
  readonly ttlMs: number;
  readonly timeoutMs: number;
}

export interface SnapshotRequest {
  readonly id: string;
  readonly timeoutMs: number;
}

/** `expiresMs` is wall clock in ms since 1970. */
export type RenewOutcome = { readonly kind: "renewed"; readonly expiresMs: number } | Failure;
export type CloseOutcome = { readonly kind: "closed"; readonly existed: boolean } | Failure;

/** What the router provides. */
export interface SnapshotsOptions {
  readonly clusterVersion: () => number;
  readonly isClosed: () => boolean;
  readonly lookUp: KeyspaceLookup;
}

const allKeys: KeyRange = { start: noBytes, end: noBytes };
const malformed = "this is not the id of a snapshot";

/**
 * Opens, renews and closes snapshots: the state of many shards at one instant. The router keeps nothing about an open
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
    if (respond !== undefined) this.#resolveAndOpen(names, [], { range, ttlMs, timeoutMs }, respond);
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
    this.#inAllShards<CloseOutcome>(
      request,
      (name) => ({ kind: "close", names: [name] }),
      done,
      (results) => ({ kind: "closed", existed: results.some(({ result }) => result.kind === "done") }),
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
      return this.#openerOf(found, intent.range).add(intent.ttlMs, intent.timeoutMs, done);
    const next = (routes: KeyspaceRoutes, timeoutMs: number): void =>
      this.#resolveAndOpen(names, [...found, routes], { ...intent, timeoutMs }, done);
    this.#options.lookUp({ ...intent, keyspace }, next, (code, detail) => done(this.#failure(code, detail)));
  }

  #openerOf(unsorted: readonly KeyspaceRoutes[], range: KeyRange): Opener {
    const keyspaces = [...unsorted].sort((a, b) => a.descriptor.id - b.descriptor.id);
    const scope = `${keyspaces.map(({ descriptor }) => descriptor.id)} ${hexOf(range.start)} ${hexOf(range.end)}`;
    let opener = this.#openers.get(scope);
    if (opener === undefined) {
      const onIdle = (): void => void this.#openers.delete(scope);
      opener = new Opener(this.#context, { keyspaces, range, isClosed: this.#options.isClosed, onIdle });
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
    const { isClosed } = this.#options;
    const deadlineMs = clock.nowMs() + timeoutMs;
    const run = (): void => {
      if (isClosed() || !cache.loaded)
        return respond(this.#failure("unavailable", "this node has no routes"));
      const step = stepOf(cutNameOf(cache.clusterId, id), decoded);
      const spans = this.#routesOf(decoded).flatMap((keyspace) => spansOf(keyspace, decoded.range));
      if (spans.length === 0) return respond(outcomeOf([], decoded));
      const steps = spans.map((span) => ({ span, step }));
      fanOut(this.#context, steps, { deadlineMs, stopsIfVoid: step.kind === "renew", isClosed }, (outcome) =>
        respond(outcome.kind === "failed" ? outcome : outcomeOf(outcome.results, decoded)),
      );
    };
    // A keyspace may just have been created through another node.
    if (this.#routesOf(decoded).length < decoded.keyspaces.length) cache.afterRefresh(run, timeoutMs);
    else run();
  }

  #routesOf({ keyspaces }: SnapshotId): KeyspaceRoutes[] {
    return this.#context.cache.keyspaces().filter(({ descriptor }) => keyspaces.includes(descriptor.id));
  }

  /** @returns `done`, wrapped to end the request's admission; undefined if the request was rejected */
  #admit<Outcome>(done: (outcome: Outcome | Failure) => void): typeof done | undefined {
    const { inFlight } = this.#context;
    const failure = this.#options.isClosed()
      ? this.#failure("unavailable", "this node is shutting down")
      : this.#versionFailure();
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
  #versionFailure(): Failure | undefined {
    const version = this.#options.clusterVersion();
    if (version >= snapshotsSince) return undefined;
    const detail = `snapshots need cluster version ${snapshotsSince}, and the cluster is at ${version}: a node runs an older version`;
    return this.#failure("unavailable", detail);
  }

  #failure(code: Code, detail: string): Failure {
    return failureOf(this.#context.stats, code, detail, { attempts: 0 });
  }
}
