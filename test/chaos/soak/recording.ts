/** The files in which a run keeps its measurements. @module */
import { appendFileSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { SoakOptions } from "./options.ts";

/** The host whose node has no fault, so that no restart hides a leak. */
export const steadyHost = 1;

export interface ProcessSample {
  readonly residentBytes: number;
  /** The resident memory without mapped files, such as the program's code. */
  readonly anonymousBytes: number;
  readonly descriptors: number;
  readonly threads: number;
}

export interface NodeSample extends ProcessSample {
  readonly host: number;
  /** The size of the node's replicas, as placement knows it. */
  readonly replicaBytes: number | undefined;
  readonly metrics: Readonly<Record<string, number>>;
}

export interface Latency {
  readonly medianMs: number;
  readonly p99Ms: number;
}

/** Whatever did not respond is undefined or left out. */
export interface Sample {
  readonly atMs: number;
  readonly nodes: readonly NodeSample[];
  readonly natsServers: readonly ProcessSample[];
  readonly archiver: ProcessSample | undefined;
  readonly archiveBytes: number | undefined;
  readonly shards: number | undefined;
  /** The calls on the large data since the previous sample, including those that failed. */
  readonly reads: Latency | undefined;
  readonly writes: Latency | undefined;
  /** The share of the machine's CPU time that was in use since the previous sample. */
  readonly cpuShare: number;
  /** For each workload, a number that rises while the workload makes progress. */
  readonly progress: Readonly<Record<string, number>>;
}

/** The period from a fault until the cluster was healthy again. */
export interface FaultPeriod {
  readonly kind: string;
  readonly hosts: readonly number[];
  readonly startMs: number;
  readonly endMs: number;
}

const files = { options: "options.json", samples: "samples.ndjson", faults: "faults.ndjson" };

export class Recording {
  readonly folder: string;
  readonly options: SoakOptions;

  constructor(folder: string) {
    this.folder = folder;
    this.options = JSON.parse(readFileSync(join(folder, files.options), "utf8"));
  }

  /** @throws Error if the folder exists */
  static create(folder: string, options: SoakOptions): void {
    mkdirSync(folder);
    writeFileSync(join(folder, files.options), JSON.stringify(options));
    for (const name of [files.samples, files.faults]) writeFileSync(join(folder, name), "");
  }

  addSample(sample: Sample): void {
    this.#append(files.samples, sample);
  }

  addFault(fault: FaultPeriod): void {
    this.#append(files.faults, fault);
  }

  samples(): readonly Sample[] {
    return this.#read(files.samples);
  }

  faults(): readonly FaultPeriod[] {
    return this.#read(files.faults);
  }

  #append(name: string, row: unknown): void {
    appendFileSync(join(this.folder, name), `${JSON.stringify(row)}\n`);
  }

  #read<T>(name: string): readonly T[] {
    const completeLines = readFileSync(join(this.folder, name), "utf8").split("\n").slice(0, -1);
    return completeLines.map((line) => JSON.parse(line));
  }
}
