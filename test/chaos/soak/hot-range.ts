import { type Kvorum, text } from "#client";
import { say } from "../drill.ts";
import type { Run } from "../run.ts";
import { type Context, inLoops, outcomeOf } from "./calls.ts";
import { isSplitByLoad } from "./hot-splits.ts";
import { Register } from "./register.ts";

const prefix = "hot/";
const shiftEveryMs = 180_000;
const callers = 24;
/** A range has more keys than there are callers, so one of them always has no call in flight. */
const keysPerRange = 32;
const hotShare = 0.9;
/**
 * Placement splits only a shard with clearly more than one node's share of all CPU time (R145). With these
 * writes, the hot range costs about as much as the other workloads together.
 */
const writeShare = 1 / 3;
const valueBytes = 8_192;
const pollEveryMs = 10_000;

/** The `split_qps` of the soak: below the rate of the hot range, and above that of its halves. */
export const splitQps = 15;
export const hotSplitCount = "hot ranges that were split by load";

interface Key {
  readonly name: string;
  readonly register: Register;
  isInFlight: boolean;
}

/**
 * Reads and overwrites of a constant set of keys, most of which go to one narrow range. Each read must return
 * the latest write. No range is hot twice: its earlier boundaries would serve again, and hide their growth.
 */
export class HotRange {
  readonly #ranges: readonly (readonly Key[])[];
  #lastVersion = 0;

  constructor(durationMs: number) {
    const padded = (index: number): string => String(index).padStart(3, "0");
    this.#ranges = Array.from({ length: Math.ceil(durationMs / shiftEveryMs) }, (_, range) =>
      Array.from({ length: keysPerRange }, (_, key) => ({
        name: `${padded(range)}-${padded(key)}`,
        register: new Register(),
        isInFlight: false,
      })),
    );
  }

  async load(kv: Kvorum): Promise<void> {
    const put = async ({ name, register }: Key): Promise<void> => {
      const value = this.#nextValue();
      await kv.at(prefix, text).put(name, value, { timeout: "5m" });
      register.recordWrite(value, "acknowledged");
    };
    for (const keys of this.#ranges) await Promise.all(keys.map(put));
  }

  /** @param operator - a client with the admin token */
  async run(context: Context, operator: Kvorum): Promise<void> {
    await Promise.all([
      inLoops(context, callers, () => this.#call(context)),
      this.#observe(context, operator),
    ]);
  }

  /** @returns the keys that are missing, or lack their last acknowledged write */
  async lostKeys(kv: Kvorum): Promise<readonly string[]> {
    const entries = await kv.at(prefix, text).scan({}).toArray();
    const values = new Map(entries.map(({ key, value }) => [key, value]));
    const lost = this.#ranges.flat().filter(({ name, register }) => !register.permits(values.get(name)));
    return lost.map(({ name }) => prefix + name);
  }

  /** The last range stays hot if the run takes longer than its duration. */
  #hotIndex({ elapsedMs }: Run): number {
    return Math.min(Math.floor(elapsedMs / shiftEveryMs), this.#ranges.length - 1);
  }

  async #call(context: Context): Promise<void> {
    const { run, random } = context;
    const range = random.chance(hotShare) ? this.#hotIndex(run) : random.below(this.#ranges.length);
    const idle = this.#ranges[range]?.filter(({ isInFlight }) => !isInFlight) ?? [];
    const key = idle[random.below(idle.length)];
    if (key === undefined) throw new Error(`hot range ${range} has no idle key`);
    key.isInFlight = true;
    await (random.chance(writeShare) ? this.#write(context, key) : this.#read(context, key));
    key.isInFlight = false;
  }

  async #read({ run, kv }: Context, { name, register }: Key): Promise<void> {
    const reading = kv.at(prefix, text).get(name);
    if ((await outcomeOf(run, reading)) !== "acknowledged") return;
    const entry = await reading;
    const problem = `a read lacks its last write; it has revision ${entry?.revision}`;
    run.check("hot reads", prefix + name, register.permits(entry?.value) ? undefined : problem);
  }

  async #write({ run, kv }: Context, { name, register }: Key): Promise<void> {
    const value = this.#nextValue();
    const outcome = await outcomeOf(run, kv.at(prefix, text).put(name, value));
    register.recordWrite(value, outcome);
    if (outcome === "acknowledged") run.count("hot writes");
  }

  /** Counts each range that placement splits by load while it is hot. */
  async #observe({ run, random }: Context, { admin }: Kvorum): Promise<void> {
    const splitRanges = new Set<number>();
    const poll = async (): Promise<void> => {
      const range = this.#hotIndex(run);
      if (splitRanges.has(range)) return;
      const keys = this.#ranges[range]?.map(({ name }) => prefix + name) ?? [];
      const shards = await admin.listShards({ keyspace: "default" });
      if (!isSplitByLoad(keys, shards, await admin.listOperations({ state: "done" }))) return;
      splitRanges.add(range);
      run.count(hotSplitCount);
      say(`hot range ${range + 1} of ${this.#ranges.length} is split by load`);
    };
    await run.repeat(random, pollEveryMs, () => outcomeOf(run, poll()));
  }

  #nextValue(): string {
    this.#lastVersion += 1;
    return String(this.#lastVersion).padEnd(valueBytes, ".");
  }
}
