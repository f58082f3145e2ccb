import type { ArchiveIndex } from "../archive/archive-index.ts";
import { manifestName } from "../archive/bases.ts";
import { segmentName, segmentOfBase } from "../archive/objects.ts";
import { segmentNumbers } from "../archive/segments.ts";
import type { Store } from "../base/store.ts";

const removalsInFlight = 8;

/** The state of an archiver right after it has appended a segment. */
export interface SweepScope {
  readonly segment: number;
  readonly index: ArchiveIndex;
  /** The names of the archiver's bases in progress. */
  readonly started: readonly string[];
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
