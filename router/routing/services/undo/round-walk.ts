/**
 * Reads the versions of one round, in steps after each of which the undo can pause (R139).
 * @module
 */
import { equalBytes, keyAfter, type ListedVersion, type SliceStart } from "#proto";
import { all, type Procedure } from "../../core/procedure.ts";
import { hasKey, intersection, rangeOfKey } from "../../core/routes/key-ranges.ts";
import type { KeyRange } from "../../core/routes/route-map.ts";
import type { VersionsIntent, VersionsPage } from "../../data/past/listing.ts";
import { parseKey } from "./collections/format.ts";
import { KeyChanges, matchesTransaction, type PlanRules, timesOf } from "./key-plan.ts";
import type { UndoPosition, UndoStart } from "./types.ts";

export interface WalkAccess {
  list(params: Omit<VersionsIntent, "keyspace" | "timeoutMs">): Procedure<VersionsPage>;
  /** The latest version of one key up to a time. */
  latest(key: Uint8Array, untilMicros: number): Procedure<ListedVersion | undefined>;
  encoded(key: Uint8Array): Uint8Array;
  decoded(key: Uint8Array): Uint8Array;
}

/**
 * Lists the versions without the selection's filters, because a change that they reject must protect its key.
 * After a listing without a selected change, it lets the shards search for the next one, so that the versions
 * of other keys, however many, never reach the router.
 */
export class RoundWalk {
  /** The keys that the pass deals with, each with all its versions. */
  readonly keys: KeyChanges[] = [];
  /** The memory that their values take. */
  bytes = 0;
  isFinished = false;
  /** The searches that have ended before a selected change or the end of their range. */
  partialSearches = 0;
  readonly #access: WalkAccess;
  readonly #at: UndoPosition;
  readonly #rules: PlanRules;
  readonly #range: KeyRange;
  /** No key of the pass has a selected change after this time. */
  readonly #searchUntilMicros: number;
  readonly #versionsMax: number;
  #position: SliceStart | undefined;
  /** The key of `#position`, if some of its versions have been read. */
  #open: KeyChanges | undefined;
  #isSearching = false;

  /** @param versionsMax - in one listing */
  constructor(access: WalkAccess, at: UndoPosition, rules: PlanRules, versionsMax: number) {
    const { range, untilMicros } = rules.selection;
    const isWhole = at.pass === "keys" || at.pass === "derived";
    this.#access = access;
    this.#at = at;
    this.#rules = rules;
    // A position comes from a client, so it must not widen the range that was authorised.
    this.#range = isWhole ? range : intersection(range, at.linkedRange);
    this.#searchUntilMicros = isWhole ? untilMicros : Math.min(untilMicros, at.linkedUntilMicros);
    this.#versionsMax = versionsMax;
    this.#position = at.start && { key: at.start.key, micros: at.start.micros };
  }

  /** Where the pass continues; undefined at its end. */
  get next(): UndoStart | undefined {
    if (this.isFinished || this.#position === undefined) return undefined;
    return { ...this.#position, summary: this.#open?.summary };
  }

  /**
   * Continues within a key. Its summary comes from a client and has only commit times, so every row is read
   * again. If the versions do not bear it out, as after a purge, the key is read from its start.
   */
  *resume(): Procedure {
    const { start } = this.#at;
    if (start?.summary === undefined) return;
    const key = this.#access.decoded(start.key);
    if (hasKey(this.#range, key) && equalBytes(this.#access.encoded(key), start.key)) {
      const found = yield* all(timesOf(start.summary).map((micros) => this.#versionFrom(key, micros)));
      this.#open = KeyChanges.resumed(key, this.#rules, start.summary, found.flat());
    }
    if (this.#open === undefined) this.#position = { key: start.key };
  }

  /** Advances the position by one listing. */
  *step(): Procedure {
    const open = this.#open;
    if (!this.#isSearching) return yield* this.#read();
    if (open === undefined || open.isUntouched) return yield* this.#searchKeys();
    const fromMicros = this.#position?.micros ?? 0;
    const maySkip = open.isAtRest && fromMicros <= this.#rules.selection.untilMicros;
    yield* maySkip ? this.#searchKey(open, fromMicros) : this.#read();
  }

  *#read(): Procedure {
    const { selection } = this.#rules;
    const { versions, rest } = yield* this.#access.list({
      range: this.#range,
      position: this.#position,
      order: "key",
      sinceMicros: selection.sinceMicros,
      rows: "both",
      limit: this.#versionsMax,
    });
    for (const version of versions) {
      if (this.#open !== undefined && !equalBytes(this.#open.key, version.key)) this.#close();
      this.#open ??= new KeyChanges(version.key, this.#rules);
      this.#open.add(version);
    }
    this.#isSearching = !versions.some((version) => matchesTransaction(version, selection));
    const open = this.#open;
    const continuesKey = open !== undefined && rest !== undefined && this.#isIn(open, rest);
    const isDecided = continuesKey && open.isDecided;
    if (!continuesKey || isDecided) this.#close();
    this.#moveTo(isDecided ? { key: keyAfter(rest.key) } : rest);
  }

  /** The versions of a key before its first selected change have no bearing on its plan. */
  *#searchKeys(): Procedure {
    const { found, rest } = yield* this.#search(this.#range);
    this.#open = undefined;
    this.#moveTo(found === undefined ? rest : { key: this.#access.encoded(found.key), micros: found.micros });
  }

  /** Skips to the key's next selected change. Of the versions in between, only the last row matters. */
  *#searchKey(open: KeyChanges, fromMicros: number): Procedure {
    const { found, rest } = yield* this.#search(rangeOfKey(open.key));
    const restMicros = rest !== undefined && this.#isIn(open, rest) ? (rest.micros ?? fromMicros) : undefined;
    const micros = found?.micros ?? restMicros ?? this.#rules.selection.untilMicros + 1;
    const last = found === undefined ? yield* this.#access.latest(open.key, micros - 1) : undefined;
    if (last !== undefined && last.micros >= fromMicros) open.add(last);
    this.#moveTo({ key: this.#access.encoded(open.key), micros });
  }

  /** The first selected change from the position on. */
  *#search(range: KeyRange): Procedure<{ found: ListedVersion | undefined; rest: SliceStart | undefined }> {
    const { sinceMicros, by, action } = this.#rules.selection;
    const filters = { sinceMicros, untilMicros: this.#searchUntilMicros, by, action };
    const listing = { range, position: this.#position, order: "key", rows: "none", limit: 1 } as const;
    const { versions, rest } = yield* this.#access.list({ ...listing, ...filters });
    const [found] = versions;
    this.#isSearching = found === undefined;
    if (found === undefined && rest !== undefined) this.partialSearches += 1;
    return { found, rest };
  }

  /** The first version from a time on, or none. */
  *#versionFrom(key: Uint8Array, micros: number): Procedure<readonly ListedVersion[]> {
    const position = { key: this.#access.encoded(key), micros };
    const listing = { range: rangeOfKey(key), position, order: "key", rows: "both", limit: 1 } as const;
    return (yield* this.#access.list(listing)).versions;
  }

  #isIn(open: KeyChanges, position: SliceStart): boolean {
    return equalBytes(position.key, this.#access.encoded(open.key));
  }

  #moveTo(position: SliceStart | undefined): void {
    this.#position = position;
    this.isFinished = position === undefined;
  }

  #close(): void {
    const key = this.#open;
    this.#open = undefined;
    if (key === undefined || !mayConcern(this.#at.pass, key)) return;
    this.keys.push(key);
    this.bytes += key.bytes;
  }
}

/** Which of these keys belong to collections is known only after the round has read their definitions. */
function mayConcern(pass: UndoPosition["pass"], changes: KeyChanges): boolean {
  if (pass === "keys") return !changes.isUntouched;
  if (changes.firstMicros === undefined) return false;
  const part = parseKey(changes.key)?.part;
  if (pass === "derived") return changes.isForCorrection && (part === "lists/" || part === "index/");
  return changes.isLinked || (pass === "linked" && part === "records/");
}
