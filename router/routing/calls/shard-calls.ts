import type { GroupId } from "#proto";
import type { Random } from "#runtime";
import { Session } from "./session.ts";
import { WheelTimer } from "./timer-wheel.ts";

/** Between two attempts to find a shard's leader, over all calls, ms. */
const scoutMinMs = 20;
const scoutMaxMs = 250;

/** What calls to a shard need to know of each other: they are a list through the calls themselves. */
export abstract class SiblingCall extends WheelTimer {
  /** @internal */
  nextSibling: SiblingCall | undefined;
  /** @internal */
  previousSibling: SiblingCall | undefined;

  /** Decides anew what to do. */
  abstract look(): void;
  /** Gives up now, with what is certain. */
  abstract expire(detail: string): void;
}

/** The calls under way to one shard, their session there, and their common search for its leader. */
export class ShardCalls {
  readonly shard: GroupId;
  readonly #random: Random;
  #first: SiblingCall | undefined;
  #session: Session | undefined;
  #nextScoutMs = 0;
  #lastScoutMs = 0;
  #stepMs = scoutMinMs;
  /** Where the next scout looks. */
  rotation = 0;

  constructor(shard: GroupId, random: Random) {
    this.shard = shard;
    this.#random = random;
  }

  /** One for each shard, so that a write which is stuck in one does not hold up the marks of the others (R23). */
  get session(): Session {
    this.#session ??= new Session(this.#random);
    return this.#session;
  }

  get isIdle(): boolean {
    return this.#first === undefined;
  }

  get calls(): readonly SiblingCall[] {
    const calls: SiblingCall[] = [];
    for (let call = this.#first; call !== undefined; call = call.nextSibling) calls.push(call);
    return calls;
  }

  enter(call: SiblingCall): void {
    call.previousSibling = undefined;
    call.nextSibling = this.#first;
    if (this.#first !== undefined) this.#first.previousSibling = call;
    this.#first = call;
  }

  leave(call: SiblingCall): void {
    if (call.previousSibling === undefined) this.#first = call.nextSibling;
    else call.previousSibling.nextSibling = call.nextSibling;
    if (call.nextSibling !== undefined) call.nextSibling.previousSibling = call.previousSibling;
    call.nextSibling = undefined;
    call.previousSibling = undefined;
  }

  get nextScoutMs(): number {
    return this.#nextScoutMs;
  }

  scouted(nowMs: number): void {
    // An old search says nothing about this one.
    if (nowMs - this.#lastScoutMs > 4 * scoutMaxMs) this.#stepMs = scoutMinMs;
    this.#lastScoutMs = nowMs;
    this.#nextScoutMs = nowMs + this.#stepMs / 2 + this.#random.below(this.#stepMs);
    this.#stepMs = Math.min(scoutMaxMs, this.#stepMs * 2);
    this.rotation += 1;
  }

  /** The leader is known: the next search starts quickly again. */
  found(): void {
    this.#stepMs = scoutMinMs;
  }
}

export class CallsByShard {
  readonly #shards = new Map<GroupId, ShardCalls>();
  readonly #random: Random;

  constructor(random: Random) {
    this.#random = random;
  }

  of(shard: GroupId): ShardCalls {
    let calls = this.#shards.get(shard);
    if (calls === undefined) {
      calls = new ShardCalls(shard, this.#random);
      this.#shards.set(shard, calls);
    }
    return calls;
  }

  /** All calls to `shard` look again. */
  wake(shard: GroupId): void {
    const calls = this.#shards.get(shard);
    if (calls === undefined) return;
    calls.found();
    for (const call of calls.calls) call.look();
  }

  /** Shards that are gone. */
  prune(exists: (shard: GroupId) => boolean): void {
    for (const [id, { isIdle }] of this.#shards) if (isIdle && !exists(id)) this.#shards.delete(id);
  }

  all(): SiblingCall[] {
    return [...this.#shards.values()].flatMap(({ calls }) => calls);
  }
}
