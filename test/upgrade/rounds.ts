import { setTimeout as delay } from "node:timers/promises";
import { isDeepStrictEqual } from "node:util";
import type { Kvorum, Lease, Scan, Value } from "#client";
import { CheckedWatch, watchedPrefix } from "./watches.ts";

/** The keys of every round are on both sides of this suffix. */
const middle = "/m";
/** A range keyspace that is split at these keys has rounds within one shard, and rounds across two. */
export const roundBoundaries: readonly string[] = [
  `${watchedPrefix}lease/1${middle}`,
  `${watchedPrefix}range/1${middle}`,
];

/** More than one slice of a range delete (R90). */
const largeRangeKeys = 250;
/** A held lease must outlast the replacement of a node, and is renewed several times during the upgrade. */
const leaseTtl = "15s";
const heldLeasesMax = 40;
const pauseMs = 50;

/**
 * Repeats rounds of lists, counts and range deletes, and rounds of leases, beside open watches. Every call
 * must succeed, and every result must be exact.
 */
export class Rounds {
  readonly counts = { ranges: 0, leases: 0 };
  readonly #urls: readonly string[];
  readonly #connect: (urls: readonly string[]) => Kvorum;
  readonly #watches: CheckedWatch[] = [];
  readonly #written = new Map<string, number>();
  readonly #held: { readonly lease: Lease; readonly keys: readonly string[] }[] = [];
  readonly #violations: string[] = [];
  #workers: readonly Promise<void>[] = [];
  #isOver = false;

  constructor(urls: readonly string[], connect: (urls: readonly string[]) => Kvorum) {
    this.#urls = urls;
    this.#connect = connect;
  }

  get hasFailed(): boolean {
    return this.#violations.length > 0;
  }

  get summary(): string {
    const { ranges, leases } = this.counts;
    const events = this.#watches.reduce((sum, watch) => sum + watch.events, 0);
    const watched = `${events} events in ${this.#watches.length} watches`;
    return `${ranges} ranges listed, counted and deleted; ${leases} leases, ${this.#held.length} held; ${watched}`;
  }

  async start(): Promise<void> {
    // A watch of one node resumes on that node's new build. The others resume on any node, of either build.
    for (const urls of [...this.#urls.map((url) => [url]), this.#urls]) {
      for (const isOrdered of [false, true]) {
        const watch = new CheckedWatch(
          `the ${isOrdered ? "ordered" : "plain"} watch of ${urls.join(" and ")}`,
        );
        this.#watches.push(watch);
        await watch.open(this.#connect(urls), isOrdered);
      }
    }
    // The first lease is granted before any node is replaced.
    await this.#leaseRound(this.counts.leases++);
    this.#workers = [
      this.#repeat("ranges", (round) => this.#rangeRound(round)),
      this.#repeat("leases", (round) => this.#leaseRound(round)),
    ];
  }

  /** Stops the load and checks the result. The cluster must be healthy. @returns the violations */
  async finish(): Promise<readonly string[]> {
    this.#isOver = true;
    await Promise.all(this.#workers);
    for (const { lease, keys } of this.#held) {
      const kv = this.#newClient();
      if (lease.lost.aborted) this.#violations.push(`the lease of ${keys} was lost: ${lease.lost.reason}`);
      else {
        // A lease of the older cluster version takes a key under the newer one.
        const added = `${keys[0]}/added`;
        await this.#attach(kv, lease, added);
        await this.#revoke(kv, lease, [...keys, added]);
      }
    }
    for (const watch of this.#watches) this.#violations.push(...(await watch.finish(this.#written)));
    return this.#violations;
  }

  async #repeat(kind: "ranges" | "leases", play: (round: number) => Promise<void>): Promise<void> {
    try {
      for (; !this.#isOver; await delay(pauseMs)) {
        await play(this.counts[kind]);
        this.counts[kind] += 1;
      }
    } catch (error) {
      this.#violations.push(`round ${this.counts[kind]} of ${kind} failed: ${error}`);
    }
  }

  /** A new client starts at a random node, so that both builds route the requests of a round. */
  #newClient(): Kvorum {
    return this.#connect(this.#urls);
  }

  /** Fills a prefix, reads it and deletes it, each through any node. */
  async #rangeRound(round: number): Promise<void> {
    const [writer, reader, deleter] = [this.#newClient(), this.#newClient(), this.#newClient()];
    const prefix = `${watchedPrefix}range/${round % 2}/`;
    const halves = ["a", "z"].map((side) => `${prefix}${side}${round}-`);
    const size = round % 11 === 10 ? largeRangeKeys : 4;
    const keys = Array.from({ length: size }, (_, i) => `${halves[i % 2]}${i}`).sort();
    const written = new Map(keys.map((key) => [key, size]));
    for (const key of keys) this.#written.set(key, size);
    const watch = new CheckedWatch(`the new watch of round ${round}`);
    await watch.open(reader, false, halves);
    await writer.transaction((tx) => {
      for (const key of keys) tx.put(key, round);
    });
    this.#expect(`the list of ${prefix}`, await keysOf(reader.scan({ prefix })), keys);
    const last = await keysOf(reader.scan({ prefix }, { reverse: true, limit: 3 }));
    this.#expect(`the last keys of ${prefix}`, last, keys.toReversed().slice(0, 3));
    this.#expect(`the count of ${prefix}`, await reader.count({ prefix }), size);
    // The number of deleted keys omits those of an attempt whose response was lost.
    await deleter.deleteRange({ prefix });
    this.#expect(`the list of the deleted ${prefix}`, await keysOf(reader.scan({ prefix })), []);
    this.#violations.push(...(await watch.finish(written)));
  }

  /** Grants a lease and attaches keys. Some leases are held, and the others revoked. */
  async #leaseRound(round: number): Promise<void> {
    const lease = await this.#newClient().lease({ ttl: leaseTtl });
    const kv = this.#newClient();
    const names = round % 4 < 2 ? ["a", "z"] : ["a"];
    const keys = names.map((name) => `${watchedPrefix}lease/${round % 2}/${name}${round}`);
    for (const key of keys) await this.#attach(kv, lease, key);
    if (round % 5 === 0 && this.#held.length < heldLeasesMax) this.#held.push({ lease, keys });
    else await this.#revoke(this.#newClient(), lease, keys);
  }

  async #attach(kv: Kvorum, lease: Lease, key: string): Promise<void> {
    this.#written.set(key, 1);
    await kv.put(key, "leased", { lease: lease.id });
  }

  /** The keys must exist until the revocation, and be gone when it returns (R62). */
  async #revoke(kv: Kvorum, lease: Lease, keys: readonly string[]): Promise<void> {
    const leases = async (): Promise<unknown[]> =>
      (await kv.getMany(keys)).map((entry) => (entry === null ? null : entry.lease));
    this.#expect(
      `the leases of ${keys}`,
      await leases(),
      keys.map(() => lease.id),
    );
    await lease.revoke();
    this.#expect(
      `the leases of the revoked ${keys}`,
      await leases(),
      keys.map(() => null),
    );
  }

  #expect(what: string, found: unknown, expected: unknown): void {
    if (!isDeepStrictEqual(found, expected))
      this.#violations.push(`${what}: ${JSON.stringify(found)}, not ${JSON.stringify(expected)}`);
  }
}

async function keysOf(scan: Scan<Value>): Promise<string[]> {
  return (await scan.toArray()).map(({ key }) => key);
}
