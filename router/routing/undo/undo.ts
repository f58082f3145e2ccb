import {
  type Attribution,
  compareBytes,
  equalBytes,
  keyAfter,
  type LeaseId,
  noBytes,
  prefixEnd,
  type SliceStart,
  timeMicrosMax,
} from "#proto";
import { plural } from "#runtime";
import { withAction, workingShare } from "../bulk-writes.ts";
import type { Context } from "../calls/call.ts";
import type { FindOutcome, Leases } from "../leases/leases.ts";
import type { Failure, TxnOutcome } from "../outcome.ts";
import type { VersionsIntent, VersionsOutcome, VersionsPage } from "../past/listing.ts";
import { beforeWindow } from "../past/window.ts";
import { orFail, type Procedure, ProcedureFailure, rejection, wait } from "../procedure.ts";
import { encodedIn, type KeyRange, type KeyspaceRoutes } from "../routes/route-map.ts";
import type { TxnIntent } from "../txn.ts";
import { KeyChanges, type KeyPlan } from "./key-plan.ts";
import { groupsOf, keptSpansMax, settle, survey } from "./linked.ts";
import { Spans } from "./spans.ts";
import type { UndoIntent, UndoneKey, UndoOutcome, UndoPosition } from "./types.ts";
import { hasLease, inBatches, writeGroups } from "./writes.ts";

/** A round reads until it has more keys or bytes than this, and then writes them. */
const roundKeysMax = 2_000;
const roundBytesMax = 8 * 2 ** 20;
/** No read starts after this share of the timeout, so that the round's writes can finish in time. */
const readingShare = 0.4;
/** How often a round reads its keys again because one of them has changed under its write. */
const retriesMax = 2;
/** If this many surveys do not settle which transactions are kept, all are. */
const surveysMax = 8;
/** The bounds of `linkedRange` are shortened to this, for the cursor's sake. */
const boundBytesMax = 128;

/** The router's methods that an undo is built on. */
export interface UndoBackend {
  versions(intent: VersionsIntent, done: (outcome: VersionsOutcome) => void): void;
  execute(intent: TxnIntent, done: (outcome: TxnOutcome) => void): void;
  readonly leases: Pick<Leases, "find">;
}

/** Selected keys with all their versions, and the encoded key at which the pass continues. */
interface Round {
  readonly keys: readonly KeyChanges[];
  readonly next: Uint8Array | undefined;
}

/**
 * Runs one page of an undo, in rounds of a read and its writes. Each write requires that the last version
 * which the round has read is still its key's latest (R78), so a page can be repeated.
 */
export class Undo {
  readonly #backend: UndoBackend;
  readonly #context: Pick<Context, "clock" | "cache" | "random">;
  readonly #intent: UndoIntent;
  readonly #attribution: Attribution;
  readonly #deadlineMs: number;
  readonly #keys: UndoneKey[] = [];
  #firstMicros: number | undefined;
  #earliestMicros = 0;
  #isNearLimit = false;
  #applied = 0;

  constructor(
    backend: UndoBackend,
    context: Pick<Context, "clock" | "cache" | "random">,
    intent: UndoIntent,
  ) {
    this.#backend = backend;
    this.#context = context;
    this.#intent = intent;
    this.#attribution = withAction(intent.attribution, "undo", context.random);
    this.#deadlineMs = context.clock.nowMs() + intent.timeoutMs;
  }

  *run(): Procedure<UndoOutcome> {
    let first = this.#intent.rest;
    let at = first;
    try {
      first ??= yield* this.#begin();
      at = first;
      do at = yield* this.#round(at);
      while (at !== undefined && this.#keys.length < roundKeysMax / 2 && this.#mayRead);
    } catch (error) {
      if (!(error instanceof ProcedureFailure)) throw error;
      // After progress, the caller meets the failure again with the next page.
      if (first === undefined || at === first || error.failure.outcome === "unknown")
        return this.#failed(error.failure);
    }
    const { untilMicros, resolvedMicros } = first;
    const { action } = this.#attribution;
    return {
      kind: "undone",
      keys: this.#keys,
      untilMicros,
      resolvedMicros,
      firstMicros: this.#firstMicros,
      earliestMicros: this.#earliestMicros,
      isNearLimit: this.#isNearLimit,
      action,
      rest: at,
    };
  }

  /** Checks the window of every shard, and resolves them, so that all passes select the same changes. */
  *#begin(): Procedure<UndoPosition> {
    const { range, sinceMicros, untilMicros, isDryRun } = this.#intent;
    if (sinceMicros === undefined && !isDryRun)
      throw rejection("bad_parameter", "an undo needs the time since");
    const nothing = { range, order: "time", sinceMicros: timeMicrosMax, rows: "none", limit: 1 } as const;
    // Each response records its shard's clock in the route. A clock may be ahead of the wall clock (R25).
    yield* this.#list(nothing);
    const latestMicros = Math.max(this.#context.clock.wallMicros(), untilMicros ?? 0);
    const resolvedMicros = this.#routes.sorted.reduce(
      (most, route) => Math.max(most, route.clockMicros),
      latestMicros,
    );
    yield* this.#list({ ...nothing, untilMicros: resolvedMicros });
    const linked = { linkedKeys: 0, linkedRange: range, kept: [], hasGrown: false, surveys: 0 };
    return {
      untilMicros: untilMicros ?? resolvedMicros,
      resolvedMicros,
      pass: "keys",
      start: undefined,
      ...linked,
    };
  }

  /** @returns the position after the round; undefined after the last */
  *#round(at: UndoPosition): Procedure<UndoPosition | undefined> {
    for (let retries = 0; ; retries++) {
      const { keys, next } = yield* this.#read(at);
      const isLive = yield* this.#liveLeases(keys);
      const plansOf = (areLinked: boolean): KeyPlan[] =>
        keys.flatMap((key) => (key.isLinked === areLinked ? (key.plan(isLive) ?? []) : []));
      const linked = plansOf(true);
      const kept = new Spans(keptSpansMax, at.kept);
      // Transactions can be reverted atomically only by a round that has all their keys.
      const hasAllLinked = at.pass === "linked" && at.start === undefined && next === undefined;
      const hasExcluded = at.pass === "keys" && kept.add(keys.flatMap(({ excluded }) => excluded?.all ?? []));
      const hasGrown = ((at.pass !== "linked" || hasAllLinked) && survey(linked, kept)) || hasExcluded;
      const plans = at.pass === "linked" ? settle(linked, kept) : plansOf(false);
      const rejected = yield* this.#write(hasAllLinked ? groupsOf(plans) : plans.map((plan) => [plan]));
      if (rejected.size > 0 && retries < retriesMax) continue;
      for (const { key, value, result, op, reverts } of plans) {
        const reason = reverts.length > 0 && !hasAllLinked ? "partial" : hasLease(op) ? "lease" : "changed";
        this.#keys.push({ key, value, result: op !== undefined && rejected.has(op) ? reason : result });
      }
      const counted = at.pass === "keys" ? linked.reduce(withLinkedKey, at) : at;
      const after = { ...counted, start: next, kept: kept.all, hasGrown: at.hasGrown || hasGrown };
      return next === undefined ? nextPass(after) : after;
    }
  }

  *#read({ pass, start, untilMicros, linkedKeys, linkedRange }: UndoPosition): Procedure<Round> {
    const { sinceMicros, range: whole } = this.#intent;
    if ((sinceMicros ?? 0) > untilMicros) return { keys: [], next: undefined };
    const range = pass === "keys" ? whole : intersection(whole, linkedRange);
    const nowMs = Math.floor(this.#context.clock.wallMicros() / 1_000);
    const rules = { selection: { ...this.#intent, untilMicros }, ownAction: this.#attribution.action, nowMs };
    const mustFinish = pass === "linked" && start === undefined && linkedKeys <= roundKeysMax;
    const keys: KeyChanges[] = [];
    let bytes = 0;
    let open: KeyChanges | undefined;
    const close = (): void => {
      const key = open;
      open = undefined;
      if (key === undefined) return;
      const { firstMicros, excluded, isLinked } = key;
      if (pass === "keys" ? firstMicros === undefined && excluded === undefined : !isLinked) return;
      keys.push(key);
      bytes += key.bytes;
      if (firstMicros !== undefined)
        this.#firstMicros = Math.min(this.#firstMicros ?? firstMicros, firstMicros);
    };
    // The filters are applied here, because a later change that they reject must protect its key.
    const listing = { range, order: "key", sinceMicros, rows: "both", limit: roundKeysMax / 2 } as const;
    let position: SliceStart | undefined = start && { key: start };
    for (;;) {
      const { versions, rest }: VersionsPage = yield* this.#list({ ...listing, position });
      for (const version of versions) {
        if (open !== undefined && !equalBytes(open.key, version.key)) close();
        open ??= new KeyChanges(version.key, rules);
        open.add(version);
      }
      const continuesKey =
        open !== undefined && rest !== undefined && equalBytes(rest.key, encodedIn(this.#routes, open.key));
      if (!continuesKey || open?.isDecided === true) close();
      if (rest === undefined) return { keys, next: undefined };
      position = continuesKey && open === undefined ? { key: keyAfter(rest.key) } : rest;
      // The next round reads an unfinished key from its first version, so a round must get past one key.
      const isEnough = keys.length > roundKeysMax || bytes > roundBytesMax || !(mustFinish || this.#mayRead);
      if (isEnough && !equalBytes(position.key, start ?? noBytes)) return { keys, next: position.key };
      const isLate = this.#leftMs < (1 - workingShare) * this.#intent.timeoutMs;
      if (isLate && open !== undefined && open.versions > roundKeysMax) throw tooManyVersions(open);
    }
  }

  /** @throws ProcedureFailure also if a shard's window starts after `sinceMicros` (R77) */
  *#list(params: Omit<VersionsIntent, "keyspace" | "timeoutMs">): Procedure<VersionsPage> {
    const { keyspace, sinceMicros, rest } = this.#intent;
    const intent = { ...params, keyspace, timeoutMs: this.#timeoutMs() };
    const page = orFail(yield* wait<VersionsOutcome>((done) => this.#backend.versions(intent, done)));
    // The state at the start of a window can be read, but the changes at that time may be gone.
    const earliestMicros = page.earliestMicros + 1;
    this.#earliestMicros = Math.max(this.#earliestMicros, earliestMicros);
    this.#isNearLimit ||= page.isNearLimit;
    if (sinceMicros === undefined || sinceMicros >= earliestMicros) return page;
    const failure = beforeWindow(sinceMicros, earliestMicros);
    if (rest === undefined && params.order !== "key") throw new ProcedureFailure(failure);
    const cause = page.isNearLimit
      ? "; a shard is at history_keep_bytes, which the undo's writes count towards"
      : "";
    const detail = `the window has moved during the undo: ${failure.detail}${cause}`;
    throw new ProcedureFailure({ ...failure, detail });
  }

  *#liveLeases(keys: readonly KeyChanges[]): Procedure<(lease: LeaseId) => boolean> {
    const leases = [...new Set(keys.flatMap(({ lease }) => lease ?? []))];
    const found = yield* inBatches(leases, (lease) =>
      wait<FindOutcome>((done) => this.#backend.leases.find({ lease, timeoutMs: this.#leftMs }, done)),
    );
    const live = new Set(found.map((outcome) => orFail(outcome).found?.lease));
    return (lease) => live.has(lease);
  }

  /** @returns the writes that were rejected */
  *#write(groups: readonly (readonly KeyPlan[])[]): Procedure<ReadonlySet<KeyPlan["op"]>> {
    const { keyspace, isDryRun } = this.#intent;
    if (isDryRun) return new Set();
    const attribution = this.#attribution;
    const execute = (txn: TxnIntent["txn"]): Procedure<TxnOutcome> =>
      wait((done) => {
        const timeoutMs = this.#leftMs;
        if (timeoutMs > 0) this.#backend.execute({ keyspace, txn, attribution, timeoutMs }, done);
        else done(outOfTime.failure);
      });
    const ops = groups.map((plans) => plans.flatMap(({ op }) => op ?? []));
    const { applied, rejected, failure } = yield* writeGroups(
      { cache: this.#context.cache, keyspace, execute },
      ops,
    );
    this.#applied += applied;
    if (failure !== undefined) throw new ProcedureFailure(failure);
    return rejected;
  }

  /** `not_applied` must mean that the page has changed nothing (R24). */
  #failed(failure: Failure): Failure {
    const isUnknown = failure.outcome === "unknown";
    if (!isUnknown && this.#applied === 0) return { ...failure, outcome: "not_applied" };
    const written = `this page has reverted ${plural(this.#applied, "key")}${isUnknown ? ", and possibly more" : ""}`;
    return { ...failure, detail: `${failure.detail}; ${written}`, outcome: "unknown" };
  }

  get #routes(): KeyspaceRoutes {
    const { keyspace } = this.#intent;
    const routes = this.#context.cache.keyspace(keyspace);
    if (routes === undefined) throw rejection("no_such_keyspace", `keyspace ${keyspace} was deleted`);
    return routes;
  }

  get #leftMs(): number {
    return Math.max(0, Math.floor(this.#deadlineMs - this.#context.clock.nowMs()));
  }

  get #mayRead(): boolean {
    return this.#leftMs > (1 - readingShare) * this.#intent.timeoutMs;
  }

  #timeoutMs(): number {
    if (this.#leftMs > 0) return this.#leftMs;
    throw outOfTime;
  }
}

const outOfTime = rejection(
  "unavailable",
  "the undo could not finish a page within the timeout; give it a longer one",
);

/** A retry would only repeat the work. */
function tooManyVersions({ key, versions }: KeyChanges): ProcedureFailure {
  const name = JSON.stringify(Buffer.from(key.subarray(0, boundBytesMax)).toString());
  return rejection(
    "request_too_large",
    `key ${name} has more than ${versions} versions in the selected times, which a page cannot read: give it a longer timeout, a later since, an earlier until, or a range without that key`,
  );
}

function nextPass(at: UndoPosition): UndoPosition | undefined {
  if (at.pass === "linked" || at.linkedKeys === 0) return undefined;
  if (!at.hasGrown) return { ...at, pass: "linked" };
  if (at.surveys < surveysMax) return { ...at, pass: "survey", hasGrown: false, surveys: at.surveys + 1 };
  return { ...at, pass: "linked", kept: [[0, timeMicrosMax]] };
}

function withLinkedKey(at: UndoPosition, { key }: KeyPlan): UndoPosition {
  const start = key.subarray(0, boundBytesMax);
  const end = key.length > boundBytesMax ? (prefixEnd(start) ?? noBytes) : keyAfter(key);
  const known = at.linkedKeys === 0 ? { start, end } : at.linkedRange;
  const linkedRange = {
    start: compareBytes(start, known.start) < 0 ? start : known.start,
    end: endsBefore(known.end, end) ? end : known.end,
  };
  return { ...at, linkedKeys: at.linkedKeys + 1, linkedRange };
}

/** A position comes from a client, so it must not widen the range that was authorised. */
function intersection(a: KeyRange, b: KeyRange): KeyRange {
  return {
    start: compareBytes(a.start, b.start) < 0 ? b.start : a.start,
    end: endsBefore(a.end, b.end) ? a.end : b.end,
  };
}

/** An empty end is unbounded. */
function endsBefore(a: Uint8Array, b: Uint8Array): boolean {
  return a.length > 0 && (b.length === 0 || compareBytes(a, b) < 0);
}
