import { isDeepStrictEqual } from "node:util";
import { type Random, realClock, seededRandom, VirtualClock } from "#runtime";
import { includes } from "../archive/archive-index.ts";
import { checkArchive } from "../archive/check.ts";
import { markerName, segmentNumberOf } from "../archive/objects.ts";
import { type Archive, openArchive } from "../archive/reader.ts";
import type { ArchiverOptions } from "../archiver/appender.ts";
import { Archiver } from "../archiver/archiver.ts";
import { sleep } from "../base/environment.ts";
import { type Store, StoreError } from "../base/store.ts";
import { MemoryStore } from "./archive-fixture.ts";
import { stateAt } from "./archive-state.ts";
import { ModelCluster } from "./model-cluster.ts";

export type Fault = "fail before" | "fail after" | "kill after";

export interface Process {
  readonly archiver: Archiver;
  isKilled: boolean;
  /** It cannot reach the store. */
  isCutOff?: boolean;
  /** `stopped`, or the message of its error. */
  end?: string;
}

/** Pending promises settle in one of its turns. */
const eventLoop = realClock();

function checkEqual(found: unknown, expected: unknown): void {
  if (!isDeepStrictEqual(found, expected))
    throw new Error(`expected ${JSON.stringify(expected)}, but found ${JSON.stringify(found)}`);
}

export function pick<T>(random: Random, choices: readonly T[]): T {
  return choices[random.below(choices.length)] as T;
}

/** Archivers, a store and a model of a cluster, under one virtual clock. */
export class Fixture {
  readonly clock: VirtualClock = new VirtualClock();
  readonly store: MemoryStore = new MemoryStore();
  readonly random: Random;
  readonly cluster: ModelCluster;
  /** Creations and removals so far. */
  writes = 0;
  /** Reads and listings so far. */
  reads = 0;
  mayDelete = true;
  /** How far the archivers' wall clock is behind the cluster's commit times. */
  slowMicros = 0;
  /** Reads and listings never end. */
  isStalled = false;
  readonly logged: string[] = [];
  fault: (write: number) => Fault | undefined = () => undefined;

  constructor(seed = 1) {
    this.random = seededRandom(seed);
    this.cluster = new ModelCluster(this.clock, this.random.fork("cluster"));
  }

  start(options: Partial<ArchiverOptions> = {}): Process {
    const { clock, store, random } = this;
    const call = async <T>(isWrite: boolean, run: () => Promise<T>): Promise<T> => {
      await sleep(clock, 1 + random.below(20));
      if (!isWrite) this.reads += 1;
      if (!isWrite && this.isStalled) return new Promise(() => {});
      const fault = isWrite && !process.isKilled ? this.fault(++this.writes) : undefined;
      if (process.isKilled) return new Promise(() => {});
      if (fault === "fail before" || process.isCutOff) throw new StoreError("down", true);
      const result = await run();
      if (fault === "fail after") throw new StoreError("no response", true);
      process.isKilled = fault === "kill after";
      return process.isKilled ? new Promise(() => {}) : result;
    };
    const faulty: Store = {
      location: "memory",
      read: (name) => call(false, () => store.read(name)),
      list: (folder) => call(false, () => store.list(folder)),
      create: (name, bytes) => call(true, () => store.create(name, bytes)),
      remove: (name) =>
        call(true, () =>
          this.mayDelete ? store.remove(name) : Promise.reject(new StoreError("denied", false)),
        ),
    };
    const archiver = new Archiver({
      ...{ intervalMs: 500, baseEveryMs: 86_400_000, keepMs: undefined, keyspace: undefined, ...options },
      store: faulty,
      source: this.cluster,
      clock: {
        nowMs: () => clock.nowMs(),
        wallMicros: () => clock.wallMicros() - this.slowMicros,
        after: (ms, run) => clock.after(ms, () => process.isKilled || run()),
      },
      log: (text) => this.logged.push(text),
      random,
    });
    const process: Process = { archiver, isKilled: false };
    const ended = archiver.run().then(() => "stopped", String);
    void ended.then((end) => Object.assign(process, { end }));
    return process;
  }

  async run(ms: number): Promise<void> {
    const untilMs = this.clock.nowMs() + ms;
    do await new Promise<void>((resolve) => eventLoop.soon(resolve));
    while (this.clock.step(untilMs));
    this.clock.advance(untilMs - this.clock.nowMs());
  }

  /** Every 200 ms, commits two transactions with the same time, one of them over all keyspaces. */
  async load(ms: number, each: () => unknown = () => {}): Promise<void> {
    for (let left = ms; left > 0; left -= 200) {
      const value = String(this.clock.nowMs());
      const key = pick(this.random, ["a", "b", "x", "y"]);
      const change = pick(this.random, [{ value }, { value }, {}, { value, lease: "l" }]);
      this.cluster.write(this.cluster.names.map((keyspace) => ({ keyspace, key, ...change })));
      this.cluster.write([{ keyspace: "default", key: "last", value }]);
      await this.run(200);
      await each();
    }
  }

  /** Compares the ends of every restorable range, and some times within, with the model (R80). */
  async check(): Promise<Archive> {
    const archive = await openArchive(this.store);
    const { damage, ranges, keyspaces } = await checkArchive(archive);
    checkEqual(damage, []);
    for (const { name, ranges: own } of [{ name: undefined, ranges }, ...keyspaces]) {
      for (const range of own) {
        const within = this.cluster.times.filter((micros) => includes(range, micros));
        const some = within.length > 0 ? [pick(this.random, within)] : [];
        for (const at of [range.fromMicros, ...some, range.toMicros]) {
          const state = this.cluster.stateAt(at);
          checkEqual(await stateAt(archive, at, name), name === undefined ? state : { [name]: state[name] });
        }
      }
    }
    return archive;
  }

  /** The age of the latest restorable time. */
  ageMs(archive: Archive): number {
    return (this.clock.wallMicros() - (archive.restorableRanges().at(-1)?.toMicros ?? 0)) / 1_000;
  }

  /** The objects that the index does not need. */
  orphans({ index }: Archive): readonly string[] {
    const bases = index.spans.flatMap((span) => span.bases.map(({ name }) => name));
    return [...this.store.objects.keys()].filter((name) => {
      const isSegment = (segmentNumberOf(name) ?? 0) >= index.firstSegment;
      return name !== markerName && !isSegment && !bases.includes(name.split("/")[1] ?? "");
    });
  }
}
