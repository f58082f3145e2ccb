import { formatTime } from "#proto/times";
import type { ArchiveIndex } from "../archive/archive-index.ts";
import { manifestName } from "../archive/bases.ts";
import { segmentName, segmentOfBase } from "../archive/objects.ts";
import { segmentNumbers } from "../archive/segments.ts";
import type { Store } from "../base/store.ts";
import type { Retries } from "./retries.ts";

const removalsInFlight = 8;

/** The state of an archiver right after it has appended a segment. */
export interface SweepScope {
  readonly segment: number;
  readonly index: ArchiveIndex;
  /** The names of the archiver's bases in progress. */
  readonly started: readonly string[];
}

interface SweeperParts {
  readonly store: Store;
  readonly retries: Retries;
  readonly log: (text: string) => void;
  /** Receives what a sweep throws. */
  readonly fail: (error: unknown) => void;
}

/**
 * Runs one sweep at a time, in the background. Of the requests that arrive meanwhile, the last one follows.
 */
export class Sweeper {
  readonly #parts: SweeperParts;
  #next: SweepScope | undefined;
  #isRunning = false;
  /** The start of the archive as of the last complete sweep. */
  #prunedMicros: number | undefined;

  constructor(parts: SweeperParts, { cluster, startMicros }: ArchiveIndex) {
    this.#parts = parts;
    this.#prunedMicros = cluster === "" ? undefined : startMicros;
  }

  request(scope: SweepScope): void {
    this.#next = scope;
    if (!this.#isRunning) this.#run().catch(this.#parts.fail);
  }

  async #run(): Promise<void> {
    const { store, retries, log } = this.#parts;
    this.#isRunning = true;
    while (this.#next !== undefined) {
      const scope = this.#next;
      this.#next = undefined;
      await retries.run("pruning", () => sweep(store, scope));
      const { startMicros } = scope.index;
      if (startMicros > (this.#prunedMicros ?? startMicros))
        log(`pruned the times before ${formatTime(startMicros)}`);
      this.#prunedMicros = startMicros;
    }
    this.#isRunning = false;
  }
}

/**
 * Removes the pruned objects, and the bases that were never finished. It is safe at any later time and beside
 * any other archiver: one that started a base before `segment` has lost that number, and so drops the base
 * (R80). Objects with foreign names stay.
 */
export async function sweep(store: Store, { segment, index, started }: SweepScope): Promise<void> {
  const live = new Set([...started, ...index.spans.flatMap(({ bases }) => bases.map(({ name }) => name))]);
  const names: string[] = [];
  const flush = (): Promise<unknown> => Promise.all(names.splice(0).map((name) => store.remove(name)));
  const remove = async (name: string): Promise<void> => {
    if (names.push(name) >= removalsInFlight) await flush();
  };
  for (const base of await store.list("bases")) {
    if (live.has(base) || (segmentOfBase(base) ?? segment + 1) > segment) continue;
    for (const name of await store.list(`bases/${base}`))
      if (/^\d+\.ndjson\.gz$/.test(name)) await remove(`bases/${base}/${name}`);
    await flush();
    await store.remove(manifestName(base));
  }
  for await (const number of segmentNumbers(store, "ascending")) {
    if (number >= index.firstSegment) break;
    await remove(segmentName(number));
  }
  await flush();
}
