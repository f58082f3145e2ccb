import { randomBytes } from "node:crypto";
import type { Kvorum } from "#client";
import { until } from "../../support/wait.ts";
import { say } from "../drill.ts";
import { type Context, inLoops, type Outcome, outcomeOf } from "./calls.ts";
import { hosts } from "./deployment.ts";
import { mebibyte } from "./options.ts";
import { digestOf, type State } from "./state.ts";

/** Every fourth value is large, so a tenth of the bytes is in tables, and the rest in blob files. */
const valueBytes = { small: 1_024, large: 29 * 1_024 };
const keysPerMebibyte = 128;
const putsPerRound = 64;
const readers = 12;
const writers = 6;
/** The values are slices of this many random bytes, too far apart for compression to find their overlap. */
const poolBytes = 16 * mebibyte;

const keyOf = (index: number): string => `large/${String(index).padStart(8, "0")}`;

/** Uniform reads and overwrites of data that exceeds the caches. Each read must return the latest write. */
export class LargeData {
  readonly latenciesMs: Readonly<Record<"reads" | "writes", number[]>> = { reads: [], writes: [] };
  readonly #pool = randomBytes(poolBytes + valueBytes.large);
  /** The last acknowledged version of each key. */
  readonly #versions: Uint32Array;
  /** The versions of a key whose writes had an unknown outcome, and so may apply at any later time. */
  readonly #unknown = new Map<number, readonly number[]>();
  /** A key has at most one call in flight, so that its expected value is known. */
  readonly #inFlight = new Set<number>();
  #lastVersion = 0;

  constructor(dataMib: number) {
    this.#versions = new Uint32Array(dataMib * keysPerMebibyte);
  }

  /** Loads one shard for each host. They are spread while they are empty, which saves copying the data. */
  async load(kv: Kvorum): Promise<void> {
    const keys = this.#versions.length;
    const starts = hosts.map((_, at) => Math.floor((at * keys) / hosts.length));
    // Background moves would conflict with the splits, and slow the load.
    await kv.admin.changeSettings({ rebalance_enabled: false });
    await spreadShards(kv, starts.slice(1).map(keyOf));
    let loaded = 0;
    const put = async (index: number): Promise<void> => {
      await kv.put(keyOf(index), this.#valueOf(index, 0), { timeout: "5m" });
      loaded += 1;
      if (loaded % (128 * keysPerMebibyte) === 0) say(`loaded ${loaded / keysPerMebibyte} MiB`);
    };
    const loadRange = async (start: number, end: number): Promise<void> => {
      for (let first = start; first < end; first += putsPerRound) {
        const length = Math.min(putsPerRound, end - first);
        await Promise.all(Array.from({ length }, (_, at) => put(first + at)));
      }
    };
    await Promise.all(starts.map((start, at) => loadRange(start, starts[at + 1] ?? keys)));
    await kv.admin.changeSettings({ rebalance_enabled: true });
  }

  async run(context: Context): Promise<void> {
    await Promise.all([
      inLoops(context, readers, () => this.#call(context, "reads")),
      inLoops(context, writers, () => this.#call(context, "writes")),
    ]);
  }

  /** @returns the keys that are missing, or lack their last acknowledged write */
  lostKeys(state: State): readonly string[] {
    const indexes = [...this.#versions.keys()];
    return indexes.filter((index) => !this.#isLatest(index, state.get(keyOf(index))?.digest)).map(keyOf);
  }

  async #call(context: Context, kind: "reads" | "writes"): Promise<void> {
    const index = context.random.below(this.#versions.length);
    if (this.#inFlight.has(index)) return;
    this.#inFlight.add(index);
    const startMs = performance.now();
    const outcome = await (kind === "reads" ? this.#read(context, index) : this.#write(context, index));
    this.latenciesMs[kind].push(performance.now() - startMs);
    this.#inFlight.delete(index);
    if (outcome === "acknowledged") context.run.count(kind);
  }

  #read({ run, kv }: Context, index: number): Promise<Outcome> {
    const reading = kv.get(keyOf(index)).then((entry) => {
      if (entry?.value instanceof Uint8Array && this.#isLatest(index, digestOf(entry.value))) return;
      throw new Error(`a read of ${keyOf(index)} lacks its last write; it has revision ${entry?.revision}`);
    });
    return outcomeOf(run, reading);
  }

  async #write({ run, kv }: Context, index: number): Promise<Outcome> {
    const version = ++this.#lastVersion;
    const outcome = await outcomeOf(run, kv.put(keyOf(index), this.#valueOf(index, version)));
    if (outcome === "acknowledged") this.#versions[index] = version;
    if (outcome === "unknown") this.#unknown.set(index, [...(this.#unknown.get(index) ?? []), version]);
    return outcome;
  }

  #isLatest(index: number, digest: number | undefined): boolean {
    const versions = [this.#versions[index] ?? 0, ...(this.#unknown.get(index) ?? [])];
    return versions.some((version) => digestOf(this.#valueOf(index, version)) === digest);
  }

  #valueOf(index: number, version: number): Uint8Array {
    // Odd factors give all versions of a key, and all keys of a version, different offsets.
    const offset = (index * 16_411 + version * 1_000_003) % poolBytes;
    return this.#pool.subarray(offset, offset + (index % 4 === 0 ? valueBytes.large : valueBytes.small));
  }
}

async function spreadShards({ admin }: Kvorum, boundaries: readonly string[]): Promise<void> {
  for (const key of boundaries) {
    const split = await until(`a split at ${key} starts`, async () => {
      const { shard } = await admin.locateKey({ key });
      return await admin.splitShard(shard, { at: key });
    });
    await admin.waitForOperation(split.operation);
  }
  const { operation } = await until("a rebalance starts", () => admin.rebalance());
  if (operation !== undefined) await admin.waitForOperation(operation);
}
