import { type Change, type Code, type GroupId, inRange, type Position } from "#proto";
import type { Context } from "../calls/call.ts";
import type { KeyRange } from "../routes/route-map.ts";
import { Question, type Told } from "./changes-poll.ts";
import type { Feed, Feeds, Follower } from "./feed.ts";
import type { Place } from "./position.ts";

/** Of an answer to a part that reads by itself. */
const answerBytesMax = 64 * 1024;
/** A replica that had nothing new is given so long, ms. */
const waitMs = 100;

/** What a part has of its watch. */
export interface PartOwner {
  readonly context: Context;
  readonly feeds: Feeds;
  /** Its id. */
  readonly keyspace: number;
  readonly values: boolean;
  /** The client takes nothing at present. */
  readonly isFull: boolean;
  /** Something waits until other shards have moved on. */
  readonly isHeld: boolean;
  /** @param key - encoded */
  wants(key: Uint8Array): boolean;
  /** How far the token that the watch goes on from was in a shard's history; undefined where it does not say. */
  resumedAt(shard: GroupId): number | undefined;
  /** Something is to be told, or to be asked for. */
  look(): void;
  fail(code: Code, detail: string): void;
}

/** Where a part begins. */
export interface Beginning {
  readonly after: Position;
  /** The token from which the watch goes on does not name the shard, but perhaps one from which that has split off. */
  readonly isFloor: boolean;
}

/**
 * What a watch is told of one shard. It reads the shard's history by itself until it is level, then follows the feed;
 * when it cannot take what comes, it leaves the feed and reads by itself again, from where it was.
 */
export class Part implements Place, Follower {
  readonly shard: GroupId;
  readonly range: KeyRange;
  readonly #owner: PartOwner;
  #upTo: number;
  /** The shard whose revision that is, where it has ended in this one. */
  #of: GroupId | undefined;
  #isFloor: boolean;
  #told = 0;
  /** None up to this revision is to be told. */
  #skipped = 0;
  /** Its shard has said that it can tell all from there on. */
  #hasBegun = false;
  /** It has heard from its own shard, and not only from one before that. */
  #isOwn = false;
  /** Where now is has still to be asked. */
  #isFromNow: boolean;
  /** To be told, from `#at` on; then all up to `#afterwards` has been. */
  #changes: readonly Change[] = [];
  #at = 0;
  #afterwards = 0;
  #feed: Feed | undefined;
  #question: Question | undefined;
  /** There was no more when it last read by itself. */
  #mayFollow = false;
  #waitMs = 0;
  /** It tells nothing behind this revision. */
  #limit = Number.POSITIVE_INFINITY;
  /** What comes next stands in the history of the shard from which this one split off, up to there. */
  #before: { readonly group: GroupId; readonly at: number } | undefined;

  /** @param beginning - absent: from now on */
  constructor(owner: PartOwner, shard: GroupId, range: KeyRange, beginning?: Beginning) {
    this.shard = shard;
    this.range = range;
    this.#owner = owner;
    this.#isFromNow = beginning === undefined;
    this.#upTo = beginning?.after.revision ?? 0;
    this.#of = beginning?.after.of;
    this.#isFloor = beginning?.isFloor ?? false;
  }

  get values(): boolean {
    return this.#owner.values;
  }

  get hasBegun(): boolean {
    return this.#hasBegun;
  }

  get upTo(): number {
    return this.isLevel ? Math.max(this.#upTo, this.#feed?.upTo ?? 0) : this.#upTo;
  }

  get told(): number {
    return this.#told;
  }

  get isYoung(): boolean {
    return !this.#isOwn;
  }

  /** Where another part would go on in its place; undefined: from now on. */
  get rest(): Beginning | undefined {
    return this.#isFromNow ? undefined : { after: this.#position, isFloor: this.#isFloor };
  }

  get #position(): Position {
    const revision = this.upTo;
    return this.#of === undefined ? { revision } : { revision, of: this.#of };
  }

  /** Changes up to `revision` came before the watch began. */
  skip(revision: number): void {
    this.#skipped = revision;
  }

  /** What is to be told next. */
  get next(): Change | undefined {
    return this.#changes[this.#at];
  }

  /** `next` has been told. */
  shift(): void {
    const change = this.next;
    if (change === undefined) return;
    this.#at += 1;
    this.#told = change.revision;
    this.#reach();
  }

  /** Neither hears of anything, nor has anything to tell, though it could. */
  get isResting(): boolean {
    const isBusy = this.#feed !== undefined || this.#question !== undefined || this.next !== undefined;
    return !isBusy && this.#upTo < this.#limit;
  }

  get isAsking(): boolean {
    return this.#question !== undefined;
  }

  /** It follows its shard's feed, and has told all. */
  get isLevel(): boolean {
    return this.#feed !== undefined && this.next === undefined;
  }

  /** Has, or will have, an answer of its own in memory. */
  get isReading(): boolean {
    return this.#question !== undefined || (this.#feed === undefined && this.next !== undefined);
  }

  /** From now on it tells nothing behind that revision, which is no earlier than where it is. */
  holdAt(revision: number): void {
    const mayFollow = this.#mayFollow;
    this.#upTo = this.upTo;
    this.#question?.cancel();
    this.#question = undefined;
    this.#leave();
    this.#limit = revision;
    this.#waitMs = 0;
    this.#mayFollow = mayFollow;
  }

  /** Keys have been told as they were at `revision`, where it is held. */
  note(revision: number): void {
    this.#told = revision;
  }

  /** Goes on with the feed, if it is level with that. */
  follow(): void {
    if (!this.#mayFollow || this.#limit < Number.POSITIVE_INFINITY) return;
    const { feeds, keyspace } = this.#owner;
    this.#feed = feeds.join(keyspace, this.shard, this.#upTo, this);
    this.#mayFollow = this.#feed !== undefined;
  }

  /** Reads on by itself. */
  read(): void {
    const { context, keyspace, values } = this.#owner;
    const before = this.#before;
    const until = before?.at ?? this.#limit;
    const wish = {
      range: this.range,
      ...(this.#isFromNow ? {} : { after: this.#position }),
      ...(until === Number.POSITIVE_INFINITY ? {} : { until }),
      values,
      floor: false,
      waitMs: this.#waitMs,
      maxBytes: answerBytesMax,
    };
    this.#question = new Question(context, keyspace, before?.group ?? this.shard, wish, (told) => {
      this.#question = undefined;
      this.#onAnswer(told);
      this.#owner.look();
    });
  }

  /** Has an idle shard's revisions move on. */
  raise(): void {
    this.#feed?.raise();
  }

  /** Lets go of what was not told: it can be read again. */
  letGo(): void {
    this.#question?.cancel();
    this.#question = undefined;
    if (this.next === undefined) return;
    this.#changes = noChanges;
    this.#at = 0;
    this.#leave();
  }

  close(): void {
    this.#question?.cancel();
    this.#question = undefined;
    this.#leave();
  }

  take(changes: readonly Change[], before: number): void {
    const { next } = this;
    const upTo = this.#feed?.upTo ?? before;
    if (next === undefined) this.#upTo = Math.max(this.#upTo, before);
    const news = changes.filter((change) => this.#isNews(change));
    if (news.length === 0) this.#afterwards = upTo;
    else if (next !== undefined || this.#owner.isFull) this.#leave();
    else this.#hold(news, upTo);
    if (news.length > 0 || this.#owner.isHeld) this.#owner.look();
  }

  dropped(): void {
    this.#upTo = this.upTo;
    this.#feed = undefined;
    this.#mayFollow = false;
    this.#owner.look();
  }

  #leave(): void {
    this.#feed?.leave(this);
    this.#feed = undefined;
    this.#mayFollow = false;
  }

  #onAnswer(told: Told): void {
    switch (told.kind) {
      case "changes":
        this.#takeOwn(told);
        return;
      case "before":
        this.#goBack(told);
        return;
      case "compacted":
        this.#owner.fail("compacted", `shard ${this.shard} no longer retains the requested changes`);
        return;
      case "unavailable":
        this.#owner.fail("unavailable", `shard ${this.shard}: ${told.detail}`);
        return;
      default:
      // Routes have changed, and the watch with them, or will soon: the question is asked again.
    }
  }

  #takeOwn({ changes, upTo, more }: Extract<Told, { kind: "changes" }>): void {
    const before = this.#before;
    this.#hasBegun = true;
    this.#isOwn = before === undefined;
    this.#isFloor = false;
    this.#of = undefined;
    if (this.#isFromNow) {
      this.#isFromNow = false;
      this.#mayFollow = true;
      this.#upTo = upTo;
      return;
    }
    const isThrough = before !== undefined && upTo >= before.at;
    const reached = Math.max(this.#upTo, Math.min(upTo, before?.at ?? this.#limit));
    this.#waitMs = more || isThrough || reached > this.#upTo ? 0 : waitMs;
    this.#mayFollow = before === undefined && !more;
    if (isThrough) this.#before = undefined;
    const news = changes.filter((change) => this.#isNews(change));
    this.#hold(news, reached);
  }

  /** Whoever was told of the other shard when this one had not split off, was told of these keys too. */
  #goBack({ group, at }: Extract<Told, { kind: "before" }>): void {
    const known = this.#isFloor ? this.#owner.resumedAt(group) : undefined;
    if (known !== undefined && known <= at) {
      this.#isFloor = false;
      this.#upTo = Math.max(this.#upTo, known);
    }
    this.#before = this.#upTo < at ? { group, at } : undefined;
  }

  #hold(changes: readonly Change[], afterwards: number): void {
    this.#changes = changes;
    this.#at = 0;
    this.#afterwards = afterwards;
    this.#reach();
  }

  /** Nothing is missing before what comes next. */
  #reach(): void {
    this.#upTo = Math.max(this.#upTo, this.next === undefined ? this.#afterwards : this.next.revision - 1);
  }

  #isNews({ key, revision }: Change): boolean {
    if (revision <= Math.max(this.#upTo, this.#skipped)) return false;
    return inRange(key, this.range.start, this.range.end) && this.#owner.wants(key);
  }
}

const noChanges: readonly Change[] = [];
