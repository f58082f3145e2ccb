/**
 * The reads of one page of an undo.
 * @module
 */
import {
  equalBytes,
  keyAfter,
  type LeaseId,
  type ListedVersion,
  noBytes,
  type SliceStart,
  type StoredValue,
  timeMicrosMax,
} from "#proto";
import { beforeWindow } from "../../core/admission/past-window.ts";
import type { Context } from "../../core/calls/call.ts";
import type { ReadOutcome } from "../../core/outcome.ts";
import { orFail, type Procedure, ProcedureFailure, rejection, wait } from "../../core/procedure.ts";
import { encodedIn, type KeyspaceRoutes } from "../../core/routes/route-map.ts";
import { workingShare } from "../../data/bulk-writes.ts";
import type { VersionsIntent, VersionsOutcome, VersionsPage } from "../../data/past/listing.ts";
import type { FindOutcome, Leases } from "../leases/leases.ts";
import { parseKey } from "./collections/format.ts";
import { KeyChanges, type PlanRules } from "./key-plan.ts";
import { boundBytesMax, mayFitOneRound, roundBytesMax, roundKeysMax } from "./position.ts";
import { intersection, rangeOfKey } from "./ranges.ts";
import type { UndoIntent, UndoPosition } from "./types.ts";
import { inBatches } from "./writes.ts";

/** No round starts to read after this share of the timeout, so that its writes can finish in time. */
const readingShare = 0.4;
/** The versions in a listing of one key. */
const keyVersionsMax = 64;
/** With fewer listings, a round that runs out of time has met slow shards, and not too many versions. */
const longRoundListingsMin = 16;

/** What an undo reads through. */
export interface ReadBackend {
  read(
    intent: { keyspace: string; key: Uint8Array; consistency: "linearizable"; timeoutMs: number },
    done: (outcome: ReadOutcome) => void,
  ): void;
  versions(intent: VersionsIntent, done: (outcome: VersionsOutcome) => void): void;
  readonly leases: Pick<Leases, "find">;
}

/** Selected keys with all their versions, and the encoded key at which the pass continues. */
export interface Round {
  readonly keys: readonly KeyChanges[];
  readonly next: Uint8Array | undefined;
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
  readonly #backend: ReadBackend;
  readonly #context: Pick<Context, "clock" | "cache">;
  readonly #intent: UndoIntent;
  readonly #ownAction: string;
  readonly #deadlineMs: number;
  #hasBegun: boolean;
  #rounds = 0;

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
    this.#hasBegun = intent.rest !== undefined;
  }

  /**
   * Checks the window of every shard, and resolves them, so that all passes select the same changes.
   * @returns the time up to which they are resolved
   */
  *begin(): Procedure<number> {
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
    return resolvedMicros;
  }

  /** @returns undefined if the linked keys lie among more versions than a whole page can read */
  *round(at: UndoPosition): Procedure<Round | undefined> {
    const { pass, start, untilMicros } = at;
    const { sinceMicros, range: whole } = this.#intent;
    if ((sinceMicros ?? 0) > untilMicros) return { keys: [], next: undefined };
    // A position comes from a client, so it must not widen the range that was authorised.
    const range = pass === "keys" || pass === "derived" ? whole : intersection(whole, at.linkedRange);
    const rules = this.#rules(untilMicros);
    const mustFinish = pass === "linked" && mayFitOneRound(at);
    // Only the first round has the page's whole timeout.
    const mayGiveUp = mustFinish && start === undefined && this.#rounds === 0;
    this.#rounds += 1;
    const keys: KeyChanges[] = [];
    let bytes = 0;
    let open: KeyChanges | undefined;
    const close = (): void => {
      const key = open;
      open = undefined;
      if (key === undefined || !mayConcern(pass, key)) return;
      keys.push(key);
      bytes += key.bytes;
      this.#noteFirst(key);
    };
    // The filters are applied here, because a later change that they reject must protect its key.
    const listing = { range, order: "key", sinceMicros, rows: "both", limit: roundKeysMax / 2 } as const;
    let position: SliceStart | undefined = start && { key: start };
    for (let listings = 1; ; listings++) {
      const { versions, rest }: VersionsPage = yield* this.#list({ ...listing, position });
      for (const version of versions) {
        if (open !== undefined && !equalBytes(open.key, version.key)) close();
        open ??= new KeyChanges(version.key, rules);
        open.add(version);
      }
      const continuesKey =
        open !== undefined && rest !== undefined && equalBytes(rest.key, this.encoded(open.key));
      if (!continuesKey || open?.isDecided === true) close();
      if (rest === undefined) return { keys, next: undefined };
      position = continuesKey && open === undefined ? { key: keyAfter(rest.key) } : rest;
      // The next round reads an unfinished key from its first version, so a round must get past one key.
      const isEnough = keys.length > roundKeysMax || bytes > roundBytesMax || !(mustFinish || this.mayRead);
      if (isEnough && !equalBytes(position.key, start ?? noBytes)) return { keys, next: position.key };
      if (!this.hasUsed(workingShare)) continue;
      if (open !== undefined && open.versions > roundKeysMax) throw tooManyVersions(open);
      if (mayGiveUp && listings >= longRoundListingsMin) return undefined;
    }
  }

  *get(key: Uint8Array): Procedure<StoredValue | undefined> {
    const { keyspace } = this.#intent;
    const intent = { keyspace, key, consistency: "linearizable", timeoutMs: this.#timeoutMs() } as const;
    const outcome = orFail(yield* wait<ReadOutcome>((done) => this.#backend.read(intent, done)));
    return outcome.kind === "found" ? outcome.stored : undefined;
  }

  /** The versions of one key. It may stop after one from `enoughMicros` on. */
  *versions(
    key: Uint8Array,
    sinceMicros: number,
    enoughMicros: number = timeMicrosMax,
  ): Procedure<ListedVersion[]> {
    const versions: ListedVersion[] = [];
    yield* this.#eachVersion(key, sinceMicros, (version) => {
      versions.push(version);
      return version.micros < enoughMicros;
    });
    return versions;
  }

  /** The latest version of one key up to a time. */
  *latest(key: Uint8Array, untilMicros: number): Procedure<ListedVersion | undefined> {
    const range = rangeOfKey(key);
    const { versions } = yield* this.#list({ range, order: "time", untilMicros, rows: "both", limit: 1 });
    return versions[0];
  }

  /** Reads one key as a round does. */
  *changes(key: Uint8Array, untilMicros: number): Procedure<KeyChanges> {
    const changes = new KeyChanges(key, this.#rules(untilMicros));
    yield* this.#eachVersion(key, this.#intent.sinceMicros, (version) => {
      changes.add(version);
      return !changes.isDecided;
    });
    this.#noteFirst(changes);
    return changes;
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
    return !this.hasUsed(readingShare);
  }

  /** Whether this share of the page's timeout has passed. */
  hasUsed(share: number): boolean {
    return this.leftMs <= (1 - share) * this.#intent.timeoutMs;
  }

  /** Callers take `firstMicros` as `since`, which must select the same changes, also outside the range. */
  #noteFirst({ firstMicros }: KeyChanges): void {
    if (firstMicros !== undefined) this.firstMicros = Math.min(this.firstMicros ?? firstMicros, firstMicros);
  }

  /** @param visit - returns whether to go on */
  *#eachVersion(
    key: Uint8Array,
    sinceMicros: number | undefined,
    visit: (version: ListedVersion) => boolean,
  ): Procedure {
    const range = rangeOfKey(key);
    const listing = { range, order: "key", sinceMicros, rows: "both", limit: keyVersionsMax } as const;
    let position: SliceStart | undefined;
    do {
      const page: VersionsPage = yield* this.#list({ ...listing, position });
      if (!page.versions.every(visit)) return;
      position = page.rest;
    } while (position !== undefined);
  }

  /** @throws ProcedureFailure also if a shard's window starts after `sinceMicros` (R77) */
  *#list(params: Omit<VersionsIntent, "keyspace" | "timeoutMs">): Procedure<VersionsPage> {
    const { keyspace, sinceMicros } = this.#intent;
    const intent = { ...params, keyspace, timeoutMs: this.#timeoutMs() };
    const page = orFail(yield* wait<VersionsOutcome>((done) => this.#backend.versions(intent, done)));
    // The state at the start of a window can be read, but the changes at that time may be gone.
    const earliestMicros = page.earliestMicros + 1;
    this.earliestMicros = Math.max(this.earliestMicros, earliestMicros);
    this.isNearLimit ||= page.isNearLimit;
    if (sinceMicros === undefined || sinceMicros >= earliestMicros) return page;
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

/** Which of these keys belong to collections is known only after the round has read their definitions. */
function mayConcern(pass: UndoPosition["pass"], changes: KeyChanges): boolean {
  const isSelected = changes.firstMicros !== undefined;
  if (pass === "keys") return isSelected || changes.excluded !== undefined;
  if (!isSelected) return false;
  const part = parseKey(changes.key)?.part;
  if (pass === "derived") return changes.isForCorrection && (part === "lists/" || part === "index/");
  return changes.isLinked || (pass === "linked" && part === "records/");
}

/** A retry would only repeat the work. */
function tooManyVersions({ key, versions }: KeyChanges): ProcedureFailure {
  const name = JSON.stringify(Buffer.from(key.subarray(0, boundBytesMax)).toString());
  return rejection(
    "request_too_large",
    `key ${name} has more than ${versions} versions in the selected times, which a page cannot read: give it a longer timeout, a later since, an earlier until, or a range without that key`,
  );
}
