/** The load that an application puts on a store of records. @module */
import { setTimeout as pause } from "node:timers/promises";
import { type Random, seededRandom } from "#runtime";
import { drawOperation, KeyChooser, type Mix, mixes, type Workload } from "../../load/mixes.ts";
import { Histogram } from "../../report/histogram.ts";
import { recordKey, valueSource } from "./records.ts";
import type { Entries, RecordStore } from "./stores.ts";

const callsInFlight = 64;
const scanRecordsMax = 100;
const loadsInFlight = 4;
const loadBatchBytesMax = 2 ** 20;
const batchRecords = 1_000;

export interface DataSet {
  readonly records: number;
  readonly valueBytes: number;
}

export type Task =
  | { readonly kind: "load"; readonly from: number; readonly to: number }
  | { readonly kind: Workload; readonly forMs: number };

export interface TaskResult {
  /** The successful calls. Each record of a batch counts as one. */
  readonly calls: number;
  readonly seconds: number;
  readonly p99Us: number;
  /** The CPU time of the application's process. */
  readonly clientCpuUs: number;
  readonly failures: number;
  readonly lastFailure: string;
}

/** Counts and times the calls of one task. */
class Tally {
  readonly #startMs = performance.now();
  readonly #startCpu = process.cpuUsage();
  readonly #latencies = new Histogram();
  #calls = 0;
  #failures = 0;
  #lastFailure = "";

  get elapsedMs(): number {
    return performance.now() - this.#startMs;
  }

  /** The latency of a failed call counts too, so that a timeout cannot improve the p99. */
  async time(call: () => Promise<unknown>, records = 1): Promise<void> {
    const startMs = performance.now();
    try {
      await call();
      this.#calls += records;
    } catch (error) {
      this.#failures += records;
      this.#lastFailure = String(error);
      // A call that fails without I/O would otherwise starve the other callers.
      await pause(1);
    }
    this.#latencies.record((performance.now() - startMs) * 1000);
  }

  result(): TaskResult {
    const { user, system } = process.cpuUsage(this.#startCpu);
    return {
      calls: this.#calls,
      seconds: this.elapsedMs / 1000,
      p99Us: this.#latencies.quantileUs(0.99),
      clientCpuUs: user + system,
      failures: this.#failures,
      lastFailure: this.#lastFailure,
    };
  }
}

/** Runs one task at a time. A task ends when its last call has ended. */
export class Tasks {
  readonly #store: RecordStore;
  readonly #data: DataSet;
  readonly #random: Random;
  readonly #drawValue: (random: Random) => string;
  /** Choosers are kept, because creating a Zipfian one takes a step for each record. */
  readonly #choosers = new Map<Mix["keys"], KeyChooser>();
  /** The inserts that have not been acknowledged, in ascending order. Reads stay below the first. */
  readonly #unacknowledged = new Set<number>();
  #inserts = 0;

  constructor(store: RecordStore, data: DataSet, seed: string) {
    this.#store = store;
    this.#data = data;
    this.#random = seededRandom(seed);
    this.#drawValue = valueSource(data.valueBytes);
  }

  run(task: Task): Promise<TaskResult> {
    if (task.kind === "load") return this.#load(task.from, task.to);
    return this.#runMix(mixes[task.kind], task.forMs);
  }

  async #load(from: number, to: number): Promise<TaskResult> {
    const size = Math.min(batchRecords, Math.ceil(loadBatchBytesMax / this.#data.valueBytes));
    const tally = new Tally();
    let next = from;
    const caller = async (): Promise<void> => {
      while (next < to) {
        const entries = this.#entries(Array.from({ length: Math.min(size, to - next) }, () => next++));
        await tally.time(() => this.#store.insertMany(entries), entries.length);
      }
    };
    await Promise.all(Array.from({ length: loadsInFlight }, caller));
    return tally.result();
  }

  async #runMix(mix: Mix, forMs: number): Promise<TaskResult> {
    const chooser = this.#choosers.get(mix.keys) ?? new KeyChooser(mix, this.#data.records);
    this.#choosers.set(mix.keys, chooser);
    const tally = new Tally();
    const caller = async (): Promise<void> => {
      while (tally.elapsedMs < forMs) await tally.time(() => this.#operate(mix, chooser));
    };
    await Promise.all(Array.from({ length: callsInFlight }, caller));
    return tally.result();
  }

  async #operate(mix: Mix, chooser: KeyChooser): Promise<void> {
    const { requests, inserts } = drawOperation(mix, this.#random);
    if (inserts) return this.#insert();
    const [inserted = this.#inserts] = this.#unacknowledged;
    const record = chooser.draw(this.#random, inserted);
    for (const request of requests) {
      if (request === "get") await this.#get(record);
      else if (request === "put") await this.#put(record);
      else await this.#scan(record);
    }
  }

  async #insert(): Promise<void> {
    const insert = this.#inserts++;
    this.#unacknowledged.add(insert);
    await this.#put(this.#data.records + insert);
    this.#unacknowledged.delete(insert);
  }

  #put(record: number): Promise<unknown> {
    return this.#store.put(recordKey(record), this.#drawValue(this.#random));
  }

  async #get(record: number): Promise<void> {
    const value = await this.#store.get(recordKey(record));
    if (value?.length !== this.#data.valueBytes) throw new Error(`${recordKey(record)} has a wrong value`);
  }

  async #scan(record: number): Promise<void> {
    const limit = 1 + this.#random.below(scanRecordsMax);
    const found = await this.#store.scan(recordKey(record), limit);
    if (found < Math.min(limit, this.#data.records - record))
      throw new Error(`a scan from ${recordKey(record)} returned ${found} of ${limit} records`);
  }

  #entries(records: readonly number[]): Entries {
    return records.map((record) => [recordKey(record), this.#drawValue(this.#random)]);
  }
}
