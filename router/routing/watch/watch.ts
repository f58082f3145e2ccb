import { type Change, type Code, decodeKey, type GroupId, isSameRange, type ShardDescriptor } from "#proto";
import type { Context } from "../calls/call.ts";
import { WheelTimer } from "../calls/timer-wheel.ts";
import { isWhole } from "../routes/route-cache.ts";
import type { KeyspaceRoutes } from "../routes/route-map.ts";
import type { Feeds } from "./feed.ts";
import { InitialState } from "./initial-state.ts";
import { Walk } from "./key-iterator.ts";
import { type Marks, marksMax, mayTell, standingOf } from "./position.ts";
import { commonRange, type Selection } from "./selection.ts";
import { type Beginning, Part, type PartOwner } from "./shard-cursor.ts";
import { encodeToken, type TokenContent } from "./token.ts";

/** A sign of life comes at least so often, ms: the API promises 5 s. */
const progressEveryMs = 4_000;
/** Parts that read by themselves at once: what they bring waits in memory. */
const readsMax = 4;
/** Where a token cannot name all shards, idle ones are moved on before it points so far back, µs. */
const floorAgeMax = 30_000_000;

export type WatchEvent =
  /** `key`: as the user has it. */
  | { readonly kind: "change"; readonly change: Change; readonly key: Uint8Array }
  /** `ready`: the initial state has been told. */
  | { readonly kind: "progress"; readonly ready: boolean };

/** Hears a `progress` first; `ended` comes once, and last. */
export interface WatchListener {
  /** Comes before all else. */
  begun(watch: Pick<Watch, "resume" | "close" | "shards">): void;
  /**
   * @param token - goes on behind this event
   * @returns false: nothing more may come until `Watch.resume`
   */
  event(event: WatchEvent, token: string): boolean;
  ended(code: Code, detail: string): void;
}

export interface WatchSpec {
  readonly selection: Selection;
  /** Goes into every token: see `originOf`. */
  readonly origin: number;
  readonly values: boolean;
  /** Where it goes on; absent: from now on. */
  readonly from?: TokenContent;
  /** First the keys as they are, unless it goes on from somewhere. */
  readonly initial: boolean;
  /** For its first event. */
  readonly timeoutMs: number;
}

/**
 * One client's watch: a part for each shard that has keys of it. Whatever happens ends in `look()`, which tells what may
 * be told and has resting parts go on.
 */
export class Watch extends WheelTimer implements PartOwner {
  readonly context: Context;
  readonly feeds: Feeds;
  readonly values: boolean;
  isFull = false;
  isHeld = false;
  readonly routes: KeyspaceRoutes;
  readonly #spec: WatchSpec;
  readonly #listener: WatchListener;
  readonly #closed: (watch: Watch) => void;
  parts: readonly Part[] = [];
  /** Of the token from which it goes on, or of the parts before these. */
  #marks: Marks;
  /** What came up to this revision came before the watch began. */
  #start = 0;
  #isOpen = false;
  #isClosed = false;
  #isProgressDue = true;
  /**
   * The token names a shard that the routes lack: it has split off lately, or has ended in another one. Till each shard
   * has said that it holds its keys still, and none is missing then, parts only ask where now is.
   */
  #isUnsure: boolean;
  /** Undefined once it has been told, or where it is not wanted. */
  #initial: InitialState | undefined;

  constructor(
    context: Context,
    feeds: Feeds,
    routes: KeyspaceRoutes,
    spec: WatchSpec,
    listener: WatchListener,
    closed: (watch: Watch) => void,
  ) {
    super();
    this.context = context;
    this.feeds = feeds;
    this.values = spec.values;
    this.routes = routes;
    this.#spec = spec;
    this.#listener = listener;
    this.#closed = closed;
    this.#marks = spec.from?.standing.marks ?? new Map();
    this.#isUnsure = [...this.#marks.keys()].some((shard) => context.cache.shard(shard) === undefined);
    const { selection, from, initial } = spec;
    if (from === undefined ? initial : from.walk !== undefined)
      this.#initial = new InitialState(this, new Walk(selection, routes.descriptor, from?.walk));
    this.#setTimer(spec.timeoutMs);
  }

  get keyspace(): number {
    return this.routes.descriptor.id;
  }

  /** Those that have keys of it, in the keys' order. */
  get shards(): readonly GroupId[] {
    return this.parts.map((part) => part.shard);
  }

  wants(key: Uint8Array): boolean {
    if (this.#initial !== undefined) return this.#initial.walk.hasPassed(key);
    return this.#spec.selection.rangeOf(key) >= 0;
  }

  resumedAt(shard: GroupId): number | undefined {
    return this.#spec.from?.standing.marks.get(shard);
  }

  /** Has its parts fit the shards as they are now. */
  followRoutes(): void {
    if (this.#isClosed) return;
    const { cache } = this.context;
    if (cache.keyspace(this.routes.descriptor.name) !== this.routes) {
      this.fail("unavailable", "the keyspace was deleted");
      return;
    }
    if (!isWhole(this.routes)) {
      cache.refresh();
      return;
    }
    const parts = this.routes.sorted.flatMap(({ shard }) => this.#partsIn(shard));
    const before = this.parts;
    if (parts.length === before.length && parts.every((part, i) => part === before[i])) return;
    if (before.length > 0) this.#marks = standingOf(before, this.#marks).marks;
    this.parts = parts;
    for (const part of before) if (!parts.includes(part)) part.close();
    this.look();
  }

  /** One, but for a shard that has taken over another: till all are level. */
  #partsIn(shard: ShardDescriptor): Part[] {
    const range = this.#spec.selection.within(shard);
    if (range === undefined) return [];
    if (this.parts.length === 0) return [new Part(this, shard.id, range, this.#beginningOf(shard.id))];
    const parts = this.parts.flatMap((part) => {
      const common = commonRange(part.range, range);
      if (common === undefined) return [];
      const stays = part.shard === shard.id && isSameRange(part.range, common);
      return [stays ? part : new Part(this, shard.id, common, this.#restOf(part))];
    });
    const [first] = parts;
    // One that joined the feed from further on has told what the others have still to hear.
    const areLevel = parts.length > 1 && parts.every((part) => part.isLevel && part.upTo === first?.upTo);
    return areLevel && first !== undefined ? [new Part(this, shard.id, range, first.rest)] : parts;
  }

  /** A shard that is no more has ended in another one, whose revisions are not those. */
  #restOf({ rest, shard }: Part): Beginning | undefined {
    if (rest === undefined || this.context.cache.shard(shard) !== undefined) return rest;
    return { after: { of: shard, ...rest.after }, isFloor: false };
  }

  #beginningOf(shard: GroupId): Beginning | undefined {
    const { from } = this.#spec;
    if (from === undefined || this.#isUnsure) return undefined;
    const revision = from.standing.marks.get(shard);
    return { after: { revision: revision ?? from.standing.floor }, isFloor: revision === undefined };
  }

  look(): void {
    if (this.#isClosed || this.isFull) return;
    if (this.#isUnsure && this.parts.every((part) => part.hasBegun)) {
      this.#beginAnew();
      return;
    }
    if (this.#isOpen || this.#mayOpen()) {
      this.isHeld = !this.#tell();
      if (this.isHeld) this.#raise();
    }
    this.#readOn();
  }

  /** The routes are no older than the token: now its marks say where to begin. */
  #beginAnew(): void {
    this.#isUnsure = false;
    this.#marks = this.#spec.from?.standing.marks ?? new Map();
    for (const part of this.parts) part.close();
    this.parts = [];
    this.followRoutes();
  }

  /** Every shard has said that it can tell all from where it is to begin. */
  #mayOpen(): boolean {
    if (this.#isUnsure || !this.parts.every((part) => part.hasBegun)) return false;
    if (this.#spec.from !== undefined || this.parts.length <= marksMax) return true;
    // Now is at another revision in each shard, and a token has no room for them all: it begins where the last one is.
    if (this.#start === 0) {
      this.#start = newest(this.parts);
      for (const part of this.parts) part.skip(this.#start);
    }
    this.isHeld = this.parts.some((part) => part.upTo < this.#start);
    if (this.isHeld) this.#raise();
    return !this.isHeld;
  }

  /** Has idle shards come to where the others are. */
  #raise(): void {
    const wanted = newest(this.parts);
    for (const part of this.parts) if (part.upTo < wanted) part.raise();
  }

  /** @returns false when what comes next must wait until other shards have moved on */
  #tell(): boolean {
    while (!this.#isClosed && !this.isFull) {
      if (this.#isProgressDue) {
        this.#isProgressDue = false;
        this.#send({ kind: "progress", ready: false });
        continue;
      }
      const part = this.parts.reduce(earlier, undefined);
      const change = part?.next;
      const page = this.#initial?.ready;
      if (page !== undefined && (change === undefined || page.revision < change.revision)) {
        if (!mayTell(this.parts, this.#marks, page.part, page.revision)) return false;
        this.#tellOfPage();
      } else if (part !== undefined && change !== undefined) {
        if (!mayTell(this.parts, this.#marks, part, change.revision)) return false;
        part.shift();
        this.#sendChange(change);
      } else return true;
    }
    return true;
  }

  /** One key as it is, or that there are no more. */
  #tellOfPage(): void {
    const initial = this.#initial;
    const row = initial?.shift();
    if (row !== undefined) {
      const { value, ...head } = row.stored;
      this.#sendChange({ kind: "put", key: row.key, ...head, ...(this.values ? { value } : {}) });
    } else if (initial?.walk.isOver) {
      initial.end();
      this.#initial = undefined;
      this.#send({ kind: "progress", ready: true });
    } else initial?.readOn();
  }

  #sendChange(change: Change): void {
    this.#send({ kind: "change", change, key: decodeKey(change.key, this.routes.descriptor.partition) });
  }

  #send(event: WatchEvent): void {
    if (!this.#isOpen) this.#open();
    const standing = standingOf(this.parts, this.#marks);
    const walk = this.#initial === undefined ? {} : { walk: this.#initial.walk.position };
    const { selection, origin } = this.#spec;
    if (this.#listener.event(event, encodeToken(selection.mark, { standing, origin, ...walk }))) return;
    this.isFull = true;
    this.#initial?.letGo();
    for (const part of this.parts) part.letGo();
  }

  #open(): void {
    this.#isOpen = true;
    this.#setTimer(progressEveryMs);
  }

  /** Has resting parts follow their feeds, or read by themselves, the ones that are furthest behind first. */
  #readOn(): void {
    if (this.#isClosed || this.isFull) return;
    for (const part of this.parts) if (part.isResting) part.follow();
    let busy = this.parts.filter((part) => part.isReading).length;
    let asking = this.parts.filter((part) => part.isAsking).length;
    const resting = this.parts.filter((part) => part.isResting);
    for (const part of resting.sort((a, b) => a.upTo - b.upTo)) {
      // Those that wait for others must not keep these from coming.
      if (part.rest !== undefined && busy >= readsMax && asking > 0) continue;
      part.read();
      busy += 1;
      asking += 1;
    }
    if (this.#isOpen) this.#initial?.readOn();
  }

  /** There is room again. */
  resume(): void {
    this.isFull = false;
    this.look();
  }

  override run(): void {
    if (!this.#isOpen) {
      this.fail("timeout", "some shards did not respond before the deadline");
      return;
    }
    this.#isProgressDue = true;
    this.#raiseIdle();
    this.#setTimer(progressEveryMs);
    this.look();
  }

  #raiseIdle(): void {
    if (this.parts.length <= marksMax) return;
    const oldest = newest(this.parts) - floorAgeMax;
    for (const part of this.parts) if (part.upTo < oldest) part.raise();
  }

  #setTimer(ms: number): void {
    const { clock, wheel } = this.context;
    wheel.set(this, clock.nowMs() + ms);
  }

  fail(code: Code, detail: string): void {
    if (this.#isClosed) return;
    this.close();
    this.#listener.ended(code, detail);
  }

  /** Nothing more comes. */
  close(): void {
    this.#isClosed = true;
    this.context.wheel.clear(this);
    for (const part of this.parts) part.close();
    this.#initial?.letGo();
    this.#closed(this);
  }
}

/** The last revision that is known of: told, or to be told next. */
function newest(parts: readonly Part[]): number {
  return parts.reduce((max, { next, upTo }) => Math.max(max, next?.revision ?? upTo), 0);
}

/** Whose next change has the lower revision. */
function earlier(a: Part | undefined, b: Part): Part | undefined {
  if (b.next === undefined) return a;
  return a?.next === undefined || b.next.revision < a.next.revision ? b : a;
}
