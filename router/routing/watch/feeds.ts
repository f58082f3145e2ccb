import type { GroupId } from "#proto";
import type { Context } from "../calls/call.ts";
import { Feed, type Follower } from "./feed.ts";

/** Nobody who has heard all from some replica is so far behind a feed, µs. */
const aheadMax = 10_000_000;

/** The feeds of this process: one for each shard that somebody watches. */
export class Feeds {
  readonly #context: Context;
  readonly #feeds = new Map<GroupId, Feed>();

  constructor(context: Context) {
    this.#context = context;
  }

  /**
   * Has `follower` hear of all changes behind `upTo`.
   * @returns undefined when the shard's feed is further on already
   */
  join(keyspace: number, shard: GroupId, upTo: number, follower: Follower): Feed | undefined {
    let feed = this.#feeds.get(shard);
    // A token may name any revision. Who has come from one that no shard has reached must not hold up the others.
    if (feed === undefined || feed.upTo > upTo + aheadMax) {
      const made = new Feed(this.#context, keyspace, shard, upTo, () => {
        if (this.#feeds.get(shard) === made) this.#feeds.delete(shard);
      });
      this.#feeds.set(shard, made);
      feed = made;
    }
    if (feed.upTo > upTo) return undefined;
    feed.join(follower);
    return feed;
  }
}
