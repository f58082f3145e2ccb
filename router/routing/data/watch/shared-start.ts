import type { GroupId, KeyRange } from "#proto";
import { hullOf } from "../../core/routes/key-ranges.ts";
import { ChangesPoll, type Poll, type PollResult, type PollScope } from "./changes-poll.ts";

interface Waiter {
  readonly range: KeyRange;
  readonly done: (result: PollResult) => void;
}

/**
 * Requests a shard's present revision for all watches that are opening, with one request at a time. A watch
 * never joins a request that was already sent: its response could precede a write that was acknowledged
 * before the watch was requested, and the watch would then deliver that write (R27).
 */
export class SharedStart {
  readonly #scope: PollScope;
  readonly #shard: GroupId;
  readonly #isOrdered: boolean;
  readonly #ended: () => void;
  /** The waiters of the next request. */
  #queued = new Set<Waiter>();
  #sent: { readonly waiters: Set<Waiter>; readonly poll: Poll } | undefined;

  /** @param ended - called when no watch waits any more */
  constructor(scope: PollScope, shard: GroupId, isOrdered: boolean, ended: () => void) {
    this.#scope = scope;
    this.#shard = shard;
    this.#isOrdered = isOrdered;
    this.#ended = ended;
    this.#sendSoon();
  }

  request(range: KeyRange, done: Waiter["done"]): Poll {
    const waiter = { range, done };
    const waiters = this.#queued;
    waiters.add(waiter);
    const sent = (): Poll | undefined => this.#sent?.poll;
    return {
      cancel: () => this.#cancel(waiters, waiter),
      get failure() {
        return sent()?.failure;
      },
    };
  }

  /** A split or merge cancels all waiters of a request, whose range the shard may no longer serve. */
  #cancel(waiters: Set<Waiter>, waiter: Waiter): void {
    waiters.delete(waiter);
    if (waiters.size > 0 || waiters !== this.#sent?.waiters) return;
    this.#sent.poll.cancel();
    this.#sendSoon();
  }

  /** The watches that arrive in the same iteration of the event loop share the request. */
  #sendSoon(): void {
    this.#sent = undefined;
    this.#scope.context.clock.soon(() => this.#send());
  }

  #send(): void {
    const waiters = this.#queued;
    if (waiters.size === 0) return this.#ended();
    this.#queued = new Set();
    const params = {
      range: [...waiters].map(({ range }) => range).reduce(hullOf),
      log: this.#shard,
      values: false,
      floor: false,
      waitMs: 0,
      maxBytes: 1,
      resolvedMicros: this.#isOrdered ? 0 : undefined,
    };
    const poll = new ChangesPoll(this.#scope, this.#shard, "nearest", params, (result) => {
      this.#sendSoon();
      for (const { done } of waiters) done(result);
    });
    this.#sent = { waiters, poll };
  }
}
