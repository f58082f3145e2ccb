import type { Call, Range } from "../../base/types.ts";
import { PagedListing } from "../../requests/scan.ts";
import type { Space } from "../../requests/space.ts";
import { textOf } from "../../values/bytes.ts";
import { KeyPrefix } from "../../values/ranges.ts";
import {
  failedPrefix,
  formatTime,
  hintPrefix,
  idOf,
  nonceIn,
  originOf,
  parseName,
  partitionsIn,
  rankOf,
  unhintedDelayMsMax,
} from "./layout.ts";

/** Exceeds the error of `reportedMs`, and the skew between the servers' clocks. */
const marginMs = 5_000;

interface Located {
  readonly space: Space;
  readonly prefixOf: (partition: number) => string;
}

/** A key, divided after the prefix of its partition. */
export interface Place {
  readonly prefix: string;
  readonly key: string;
}

/**
 * The servers' time to within a second, by the `Date` header of the latest response. Reports use this just
 * after a read, because a reading needs write access.
 */
export function reportedMs({ caller }: Space): number {
  return Number(caller.expiryOf({ ttl: 1 })) - 1;
}

/** The prefixes of all partitions that any process has announced. */
export async function partitionPrefixes({ space, prefixOf }: Located, call: Call = {}): Promise<string[]> {
  const keys = await keysIn(space, prefixOf(0), { prefix: "partitions/" }, call).toArray();
  return Array.from({ length: Math.max(1, ...keys.map(partitionsIn)) }, (_, i) => prefixOf(i));
}

function keysIn({ caller, path }: Space, prefix: string, range: Range, call: Call): PagedListing<string> {
  const within = new KeyPrefix(prefix);
  const target = `${path}/scan?${within.scanQuery(range)}`;
  return new PagedListing(caller, target, { keys_only: true }, call, ({ key }) => textOf(within.ownKey(key)));
}

/**
 * Finds the key of a job by its id. No index exists, because each move would have to maintain it. A job
 * that is still at its origin is found directly, and any other by a scan of keys. A key may be gone by the
 * time that its caller reads it, and the search then continues.
 */
export class JobSearch {
  readonly #queue: Located;
  readonly #id: string;
  /** The nonce of the job that holds the id, until the id expires. */
  readonly #nonce: string | undefined;
  readonly #call: () => Call;

  /**
   * @param holder - the value of the id's key, if that exists
   * @param call - returns the options for a scan, or throws to end the search
   */
  constructor(queue: Located, id: string, holder: string | undefined, call: () => Call) {
    this.#queue = queue;
    this.#id = id;
    this.#nonce = holder === undefined ? undefined : nonceIn(holder);
    this.#call = call;
  }

  /** @param key - a job's key, without the partition's prefix */
  matches(key: string): boolean {
    const name = parseName(key);
    return idOf(name) === this.#id && (this.#nonce ?? name.nonce) === name.nonce;
  }

  /** The starts of the keys at which the job may have been added. */
  origins(): Place[] {
    const nonce = this.#nonce ?? this.#id;
    const origin = originOf(nonce);
    if (origin === undefined) return [];
    const prefix = this.#queue.prefixOf(origin.partition);
    const states = ["delayed/", `waiting/${rankOf(origin.priority)}`];
    return states.map((state) => ({ prefix, key: `${state}${origin.time}/${nonce}` }));
  }

  /**
   * Searches the jobs that no worker has claimed. A job moves from `delayed/` to `waiting/` but not back, so
   * this misses one only if it was active or failed at some time during the search.
   */
  async *unclaimed(): AsyncGenerator<Place> {
    for (const prefix of await this.#partitions()) yield* this.#unclaimedIn(prefix);
  }

  /** Searches all states. It visits again those to which a job can have moved while the backlog was read. */
  async *all(): AsyncGenerator<Place> {
    yield* this.#atOrigin();
    for (const prefix of await this.#partitions()) {
      const startMs = reportedMs(this.#queue.space) - marginMs;
      yield* this.#matching(prefix, { prefix: "active/" });
      yield* this.#matching(prefix, { prefix: failedPrefix(this.#id) });
      yield* this.#unclaimedIn(prefix);
      yield* this.#matching(prefix, { prefix: "active/" });
      yield* this.#delayed(prefix, startMs);
      yield* this.#matching(prefix, { prefix: failedPrefix(this.#id) });
    }
    yield* this.#atOrigin();
  }

  /** A job never leaves its partition. A given id can look like a nonce, so only the id's key proves it. */
  async #partitions(): Promise<string[]> {
    const origin = originOf(this.#nonce ?? "");
    if (origin) return [this.#queue.prefixOf(origin.partition)];
    return await partitionPrefixes(this.#queue, this.#call());
  }

  async *#atOrigin(): AsyncGenerator<Place> {
    for (const { prefix, key } of this.origins()) yield* this.#matching(prefix, { prefix: key });
  }

  async *#unclaimedIn(prefix: string): AsyncGenerator<Place> {
    yield* this.#delayed(prefix, 0);
    yield* this.#matching(prefix, { prefix: "waiting/" });
  }

  /**
   * Skips the jobs that are due in the distant future, of which there can be very many. Such a job is at its
   * origin, has a hint, or was stored by 0.6.0. Its id cannot have expired before it was first due.
   */
  async *#delayed(prefix: string, fromMs: number): AsyncGenerator<Place> {
    const { space } = this.#queue;
    const start = `delayed/${formatTime(1_000 * fromMs)}`;
    const isFromOlderProducer = /^[\da-f]{16}$/.test(this.#nonce ?? this.#id);
    if (isFromOlderProducer) return yield* this.#matching(prefix, { prefix: "delayed/", start });
    const end = `delayed/${formatTime(1_000 * (reportedMs(space) + unhintedDelayMsMax + marginMs))}`;
    yield* this.#matching(prefix, { prefix: "delayed/", start, end });
    const hints = hintPrefix(this.#id);
    for await (const hint of keysIn(space, prefix, { prefix: hints }, this.#call()))
      yield* this.#matching(prefix, { prefix: `delayed/${hint.slice(hints.length)}/` });
  }

  async *#matching(prefix: string, range: Range): AsyncGenerator<Place> {
    for await (const { entries } of keysIn(this.#queue.space, prefix, range, this.#call()).pages()) {
      for (const key of entries) if (this.matches(key)) yield { prefix, key };
      // Ends a long scan whose caller has given up.
      this.#call();
    }
  }
}
