import { Archiver, type ArchiverOptions, clusterSource, openArchive } from "#backup";
import type { Archive } from "#backup/testing";
import type { Timeline } from "../../checker/past/timeline.ts";
import type { FocusedRun } from "../run.ts";
import { Audit } from "./audit.ts";
import { ClientProcess } from "./client-process.ts";
import { FaultyStore, storeOf } from "./faulty-store.ts";
import { isIncompleteStop, Service } from "./service.ts";
import { Site } from "./site.ts";

/** The time between two segments, in the world's time. */
const intervalMs = 200;
const catchUpMsMax = 30_000;

export interface ArchivedSourceOptions extends Pick<ArchiverOptions, "baseEveryMs" | "keepMs"> {
  /** How many times as fast as the world the archivers' timers run. */
  readonly speed: number;
  /** The probability of each fault of a request to the store. */
  readonly storeFaults: number;
}

/** The cluster of a run with its archivers and their store, and without a standby. */
export class ArchivedSource {
  /** How far the wall clock of the archivers' machine is ahead. */
  wallOffsetMicros = 0;
  readonly logged: string[] = [];
  readonly timeline: Timeline;
  readonly archivers: Service;
  readonly #run: FocusedRun;
  readonly #site: Site;
  readonly #store: FaultyStore;
  #opened: { readonly objects: unknown; readonly archive: Promise<Archive> } | undefined;

  constructor(run: FocusedRun, options: ArchivedSourceOptions) {
    this.#run = run;
    this.#site = new Site(run, run.cluster);
    this.#store = new FaultyStore(run, { target: "store", probability: options.storeFaults });
    this.timeline = this.#site.timeline;
    this.archivers = new Service(run, {
      name: "archiver",
      speed: options.speed,
      main: (process) => this.#archive(process, options),
      mayFail: isIncompleteStop,
    });
  }

  /** The latest commit time of a write. */
  get lastMicros(): number {
    return this.timeline.ledger.transactions.at(-1)?.micros ?? 0;
  }

  /** @returns undefined before the archive is created */
  async read(): Promise<Archive | undefined> {
    const objects = this.#store.versions.at(-1);
    if (objects === undefined) return undefined;
    if (this.#opened?.objects !== objects) this.#opened = { objects, archive: openArchive(storeOf(objects)) };
    return await this.#opened.archive;
  }

  /** Advances time until the archive has a property. */
  async until(what: string, holds: (archive: Archive) => boolean): Promise<void> {
    await this.#run.complete(what, catchUpMsMax, async () => {
      const archive = await this.read();
      return archive !== undefined && holds(archive) ? true : undefined;
    });
  }

  /** Restores times from several states that the store has had. @throws Violation */
  audit(): Promise<void> {
    const environment = this.#site.environmentFor(new ClientProcess(this.#run, "auditor"));
    return new Audit(this.#run, this.timeline, environment).checkVersions(this.#store);
  }

  #archive(process: ClientProcess, { baseEveryMs, keepMs, speed }: ArchivedSourceOptions): Promise<void> {
    const { cluster, clock, random, log } = this.#site.environmentFor(process);
    const archiver = new Archiver({
      intervalMs: intervalMs * speed,
      baseEveryMs,
      keepMs,
      keyspace: undefined,
      store: this.#store.openFor(process),
      source: clusterSource(cluster, intervalMs),
      clock: { ...clock, wallMicros: () => clock.wallMicros() + this.wallOffsetMicros },
      random,
      log: (text) => {
        this.logged.push(text);
        log(text);
      },
    });
    process.onStop(() => archiver.stop());
    return archiver.run();
  }
}

/** The latest restorable time of one keyspace, or else of all together; 0 if there is none. */
export function latestOf(archive: Archive, keyspace?: string): number {
  return archive.restorableRanges(keyspace).at(-1)?.toMicros ?? 0;
}
