/**
 * Shard clocks that were raised above the wall clock advance only by their own entries (R95), so keyspaces
 * drift apart, and an archive ends at the lowest of them.
 * @module
 */
import type { ArchiveIndex } from "../archive/archive-index.ts";
import { documentOf, isCount } from "../archive/objects.ts";
import { BackupError } from "../base/errors.ts";
import type { FeedBuffer } from "./feed-buffer.ts";
import type { Source } from "./source.ts";

/** The cluster waits for its wall clock to reach a time that is at most this far ahead. */
const waitedMicrosMax = 5_000_000;

/**
 * Brings every keyspace to the time that the archive waits for, by briefly opening a second feed after that
 * time. A router then raises the keyspace's clocks, if some shard has reached the time (R79).
 */
export class Alignment {
  readonly #source: Source;
  #neededMicros = 0;
  #isAhead = false;
  #isRunning = false;

  constructor(source: Source) {
    this.#source = source;
  }

  /**
   * Raises the clocks of the keyspaces whose feeds lag. Called after each round.
   * @param untilMicros - the end of the archive
   */
  async run(feeds: readonly FeedBuffer[], index: ArchiveIndex, untilMicros: number): Promise<void> {
    const earlierMicros = this.#neededMicros;
    this.#neededMicros = Math.max(untilMicros, latestIn(index), ...feeds.map((feed) => feed.latestMicros));
    // The wall clock usually brings every feed there within a round, which needs no request.
    const micros = this.#isAhead ? this.#neededMicros : earlierMicros;
    const behind = feeds.filter(({ resolvedMicros }) => resolvedMicros > 0 && resolvedMicros < micros);
    if (behind.length === 0 || this.#isRunning) return;
    this.#isRunning = true;
    try {
      this.#isAhead = micros > (await this.#source.nowMicros()) + waitedMicrosMax;
      if (this.#isAhead)
        await Promise.all(behind.map((feed) => startOf(this.#source, feed.keyspace, micros)));
    } catch (error) {
      // The next round tries again, and the feeds report a cluster that fails.
      if (!(error instanceof BackupError)) throw error;
    } finally {
      this.#isRunning = false;
    }
  }
}

/**
 * The highest clock among the shards of these keyspaces.
 * @throws BackupError
 */
export async function highestClock(source: Source, keyspaces: readonly string[]): Promise<number> {
  const clocks = await Promise.all(keyspaces.map((keyspace) => startOf(source, keyspace, undefined)));
  return Math.max(0, ...clocks);
}

/** The time of a feed's first event, which all shards of the keyspace have reached. */
async function startOf(source: Source, keyspace: string, afterMicros: number | undefined): Promise<number> {
  for await (const [line] of await source.feed(keyspace, afterMicros, false)) {
    if (line === undefined) continue;
    const { type, time } = documentOf(line);
    if (type === "progress" && isCount(time)) return time;
    break;
  }
  throw new BackupError("unavailable", `a feed of keyspace ${keyspace} did not start`);
}

/** The time after which the latest bases are restorable, and the latest gaps have ended. */
function latestIn({ spans, unseen }: ArchiveIndex): number {
  const ends = spans.map(({ end, bases }) => end?.goneMicros ?? bases.at(-1)?.timeMicros ?? 0);
  return Math.max(unseen.at(-1)?.toMicros ?? 0, ...ends);
}
