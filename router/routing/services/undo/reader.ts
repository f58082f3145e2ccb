/**
 * The reads of one page of an undo.
 * @module
 */
import { decodeKey, type LeaseId, type ListedVersion, type StoredValue, timeMicrosMax } from "#proto";
import { beforeWindow } from "../../core/admission/past-window.ts";
import type { Context } from "../../core/calls/call.ts";
import type { ReadOutcome } from "../../core/outcome.ts";
import { orFail, type Procedure, ProcedureFailure, rejection, wait } from "../../core/procedure.ts";
import { rangeOfKey } from "../../core/routes/key-ranges.ts";
import { encodedIn, type KeyspaceRoutes } from "../../core/routes/route-map.ts";
import { workingShare } from "../../data/bulk-writes.ts";
import type { VersionsIntent, VersionsOutcome, VersionsPage } from "../../data/past/listing.ts";
import type { FindOutcome, Leases } from "../leases/leases.ts";
import { isSelected, KeyChanges, type PlanRules } from "./key-plan.ts";
import { mayFitOneRound, pageBudget, roundBytesMax, roundKeysMax } from "./position.ts";
import { RoundWalk, type WalkAccess } from "./round-walk.ts";
import type { PageBudget, UndoIntent, UndoPosition, UndoStart } from "./types.ts";
import { inBatches } from "./writes.ts";

/** No round starts to read after this share of the timeout, so that its writes can finish in time. */
const readingShare = 0.4;
/** The versions in a listing of a key that a collection's plan depends on. */
const keyVersionsMax = 64;
/** What `changes` reads of one key. */
const tailListingsMax = 16;
const tailBytesMax = 4 * 2 ** 20;
/** A round that must have all linked keys may read this many budgets of a page. */
const wholeRoundBudgets = 4;
/**
 * With fewer listings and fewer searches, a round that runs out of time has met slow shards, and not many
 * versions. A search takes up to half of the time that is left.
 */
const longRoundListingsMin = 16;
const longRoundSearchesMin = 2;

/** What an undo reads through. */
export interface ReadBackend {
  read(
    intent: { keyspace: string; key: Uint8Array; consistency: "linearizable"; timeoutMs: number },
    done: (outcome: ReadOutcome) => void,
  ): void;
  versions(intent: VersionsIntent, done: (outcome: VersionsOutcome) => void): void;
  readonly leases: Pick<Leases, "find">;
}

/** Selected keys with all their versions, and where the pass continues. */
export interface Round {
  readonly keys: readonly KeyChanges[];
  readonly next: UndoStart | undefined;
}

export const outOfTime: ProcedureFailure = rejection(
  "unavailable",
  "the undo could not finish a page within the timeout; give it a longer one",
);

/** Keeps the page's deadline, and notes what its listings show of the window. */
export class UndoReader {
  /** The fields of the same names in `UndoOutcome`. */
  firstMicros: number | undefined;
  earliestMicros = 0;
  isNearLimit = false;
  isWhole = true;
  readonly #backend: ReadBackend;
  readonly #context: Pick<Context, "clock" | "cache">;
  readonly #intent: UndoIntent;
  readonly #ownAction: string;
  readonly #deadlineMs: number;
  #hasBegun: boolean;
  #wholeMicros: number;
  readonly #budget: PageBudget;
  #listings = 0;

  constructor(
    backend: ReadBackend,
    context: Pick<Context, "clock" | "cache">,
    intent: UndoIntent,
    ownAction: string,
  ) {
    this.#backend = backend;
    this.#context = context;
    this.#intent = intent;
    this.#ownAction = ownAction;
    this.#deadlineMs = context.clock.nowMs() + intent.timeoutMs;
    this.#budget = intent.budget ?? pageBudget;
    this.#hasBegun = intent.rest !== undefined;
    this.#wholeMicros = intent.rest?.wholeMicros ?? 0;
  }

  /** Checks the window of every shard, and resolves them, so that all passes select the same changes. */
  *begin(): Procedure<Pick<UndoPosition, "resolvedMicros" | "wholeMicros">> {
    const { range, untilMicros } = this.#intent;
    const nothing = { range, order: "time", sinceMicros: timeMicrosMax, rows: "none", limit: 1 } as const;
    // Each response records its shard's clock in the route. A clock may be ahead of the wall clock (R25).
    yield* this.#list(nothing);
    const latestMicros = Math.max(this.#context.clock.wallMicros(), untilMicros ?? 0);
    const resolvedMicros = this.#routes.sorted.reduce(
      (most, route) => Math.max(most, route.clockMicros),
      latestMicros,
    );
    yield* this.#list({ ...nothing, untilMicros: resolvedMicros });
    this.#hasBegun = true;
    return { resolvedMicros, wholeMicros: this.#wholeMicros };
  }

  /** @returns undefined if the linked keys lie among more versions than a whole page can read */
  *round(at: UndoPosition): Procedure<Round | undefined> {
    if ((this.#intent.sinceMicros ?? 0) > at.untilMicros) return { keys: [], next: undefined };
    const walk = new RoundWalk(this.#walkAccess, at, this.#rules(at.untilMicros), this.#budget.versions);
    const mustFinish = at.pass === "linked" && mayFitOneRound(at);
    // Only the first round has the page's whole timeout.
    const isFirst = this.#listings === 0;
    yield* walk.resume();
    for (let listings = 1; ; listings++) {
      yield* walk.step();
      this.#listings += 1;
      if (walk.isFinished || walk.keys.length > roundKeysMax || walk.bytes > roundBytesMax) break;
      if (!mustFinish && !this.mayRead) break;
      const isLong = listings >= longRoundListingsMin || walk.partialSearches >= longRoundSearchesMin;
      const isLate = isFirst && isLong && this.hasUsed(workingShare);
      if (!isLate && listings < wholeRoundBudgets * this.#budget.listings) continue;
      if (mustFinish && at.start === undefined) return undefined;
      break;
    }
    for (const key of walk.keys) this.#noteFirst(key);
    return { keys: walk.keys, next: walk.next };
  }

  *get(key: Uint8Array): Procedure<StoredValue | undefined> {
    const { keyspace } = this.#intent;
    const intent = { keyspace, key, consistency: "linearizable", timeoutMs: this.#timeoutMs() } as const;
    const outcome = orFail(yield* wait<ReadOutcome>((done) => this.#backend.read(intent, done)));
    return outcome.kind === "found" ? outcome.stored : undefined;
  }

  /** The first versions of one key from a time on, oldest first, and whether it has no others. */
  *versions(key: Uint8Array, sinceMicros: number): Procedure<{ versions: ListedVersion[]; areAll: boolean }> {
    const listing = { range: rangeOfKey(key), sinceMicros, rows: "both", limit: keyVersionsMax } as const;
    const versions: ListedVersion[] = [];
    let position: VersionsPage["rest"];
    do {
      const page: VersionsPage = yield* this.#list({ ...listing, order: "key", position });
      versions.push(...page.versions);
      position = page.rest;
    } while (position !== undefined && versions.length === 0);
    return { versions, areAll: position === undefined };
  }

  /** The last versions of one key between two times, oldest first, and the first version after them. */
  *versionsBefore(key: Uint8Array, sinceMicros: number, micros: number): Procedure<ListedVersion[]> {
    const first = yield* this.versions(key, sinceMicros);
    if (first.areAll || first.versions.some((version) => version.micros >= micros)) return first.versions;
    const { versions } = yield* this.#newest(key, sinceMicros, micros - 1);
    return [...[...versions].reverse(), ...(yield* this.versions(key, micros)).versions];
  }

  /** The latest version of one key up to a time. */
  *latest(key: Uint8Array, untilMicros: number): Procedure<ListedVersion | undefined> {
    const range = rangeOfKey(key);
    const { versions } = yield* this.#list({ range, order: "time", untilMicros, rows: "both", limit: 1 });
    return versions[0];
  }

  /**
   * Reads a key outside the round backwards, up to its last change that is not selected. That decides its
   * plan, except for the transactions that earlier changes keep, which the survey finds.
   * @returns undefined if its latest selected changes are too many
   */
  *changes(key: Uint8Array, untilMicros: number): Procedure<KeyChanges | undefined> {
    const rules = this.#rules(untilMicros);
    const isBreak = (version: ListedVersion): boolean =>
      version.kind !== "expire" && !isSelected(version, rules.selection);
    const tail: ListedVersion[] = [];
    for (let listings = 0, bytes = 0; listings < tailListingsMax && bytes < tailBytesMax; listings++) {
      const oldest = tail.at(-1);
      const page: VersionsPage = yield* this.#newest(
        key,
        this.#intent.sinceMicros,
        oldest && oldest.micros - 1,
      );
      tail.push(...page.versions);
      for (const { previous, after } of page.versions)
        bytes += (previous?.value.length ?? 0) + (after?.value.length ?? 0);
      if (page.rest !== undefined && !page.versions.some(isBreak)) continue;
      const changes = new KeyChanges(key, rules);
      for (const version of tail.reverse()) changes.add(version);
      this.#noteFirst(changes);
      return changes;
    }
    return undefined;
  }

  *liveLeases(keys: readonly KeyChanges[]): Procedure<(lease: LeaseId) => boolean> {
    const leases = [...new Set(keys.flatMap(({ lease }) => lease ?? []))];
    const found = yield* inBatches(leases, (lease) =>
      wait<FindOutcome>((done) => this.#backend.leases.find({ lease, timeoutMs: this.leftMs }, done)),
    );
    const live = new Set(found.map((outcome) => orFail(outcome).found?.lease));
    return (lease) => live.has(lease);
  }

  encoded(key: Uint8Array): Uint8Array {
    return encodedIn(this.#routes, key);
  }

  get leftMs(): number {
    return Math.max(0, Math.floor(this.#deadlineMs - this.#context.clock.nowMs()));
  }

  get mayRead(): boolean {
    return this.#listings < this.#budget.listings && !this.hasUsed(readingShare);
  }

  /** Whether this share of the page's timeout has passed. */
  hasUsed(share: number): boolean {
    return this.leftMs <= (1 - share) * this.#intent.timeoutMs;
  }

  /** Callers take `firstMicros` as `since`, which must select the same changes, also outside the range. */
  #noteFirst({ firstMicros }: KeyChanges): void {
    if (firstMicros !== undefined) this.firstMicros = Math.min(this.firstMicros ?? firstMicros, firstMicros);
  }

  #newest(key: Uint8Array, sinceMicros?: number, untilMicros?: number): Procedure<VersionsPage> {
    const range = rangeOfKey(key);
    return this.#list({
      range,
      order: "time",
      sinceMicros,
      untilMicros,
      rows: "both",
      limit: keyVersionsMax,
    });
  }

  get #walkAccess(): WalkAccess {
    return {
      // A shard rejects a read at a time before its window, even if that window is whole.
      list: ({ untilMicros, ...params }) =>
        this.#list({ ...params, untilMicros: untilMicros && Math.max(untilMicros, this.#wholeMicros) }),
      latest: (key, micros) => this.latest(key, micros),
      encoded: (key) => this.encoded(key),
      decoded: (key) => decodeKey(key, this.#routes.descriptor.partition),
    };
  }

  /** @throws ProcedureFailure also if a shard's window may lack a change from `sinceMicros` on (R77) */
  *#list(params: Omit<VersionsIntent, "keyspace" | "timeoutMs">): Procedure<VersionsPage> {
    const { keyspace, sinceMicros } = this.#intent;
    const intent = { ...params, keyspace, timeoutMs: this.#timeoutMs() };
    const page = orFail(yield* wait<VersionsOutcome>((done) => this.#backend.versions(intent, done)));
    // The state at the start of a window can be read, but the changes at that time may be gone.
    const earliestMicros = page.earliestMicros + 1;
    this.earliestMicros = Math.max(this.earliestMicros, earliestMicros);
    this.isNearLimit ||= page.isNearLimit;
    // The undo's writes may bring a shard near its limit, after which it no longer reports a whole window.
    if (page.isWhole === true && !this.#hasBegun) this.#wholeMicros = earliestMicros;
    const isWhole = page.isWhole === true || earliestMicros <= this.#wholeMicros;
    this.isWhole &&= isWhole;
    if (sinceMicros === undefined || sinceMicros >= earliestMicros || isWhole) return page;
    const failure = beforeWindow(sinceMicros, earliestMicros);
    if (!this.#hasBegun) throw new ProcedureFailure(failure);
    const cause = page.isNearLimit
      ? "; a shard is at history_keep_bytes, which the undo's writes count towards"
      : "";
    const detail = `the window has moved during the undo: ${failure.detail}${cause}`;
    throw new ProcedureFailure({ ...failure, detail });
  }

  #rules(untilMicros: number): PlanRules {
    const nowMs = Math.floor(this.#context.clock.wallMicros() / 1_000);
    return { selection: { ...this.#intent, untilMicros }, ownAction: this.#ownAction, nowMs };
  }

  get #routes(): KeyspaceRoutes {
    const { keyspace } = this.#intent;
    const routes = this.#context.cache.keyspace(keyspace);
    if (routes === undefined) throw rejection("no_such_keyspace", `keyspace ${keyspace} was deleted`);
    return routes;
  }

  #timeoutMs(): number {
    if (this.leftMs > 0) return this.leftMs;
    throw outOfTime;
  }
}
