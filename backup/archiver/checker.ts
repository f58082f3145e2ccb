import type { ArchiveIndex, Base } from "../archive/archive-index.ts";
import { chunkNames, readManifest } from "../archive/bases.ts";
import { liveSpans } from "../archive/index-changes.ts";
import { type Loss, needsSegment } from "../archive/losses.ts";
import {
  asDamage,
  DamageError,
  encodeMarker,
  type Marker,
  markerName,
  readMarker,
  segmentName,
} from "../archive/objects.ts";
import { segmentEnd } from "../archive/segments.ts";
import type { Timers } from "../base/environment.ts";
import type { Store } from "../base/store.ts";
import { FatalError, type Retries } from "./retries.ts";

/** Passes start at most this often. */
const passEveryMs = 30_000;
/** After a first burst, which covers a small archive at once, a request starts at most this often. */
const requestEveryMs = 250;
const burstRequests = 20;
/** A pass covers the latest state, and this many of the bases and folders that only earlier times need. */
const earlierPerPassMax = 16;
const segmentsPerFolder = 1_000;

/** What the archive should hold at present. */
export interface Expected {
  /** The index, including the losses that were reported. */
  readonly index: ArchiveIndex;
  readonly lastSegment: number;
  /** The segment that holds the index; undefined if the next one will. */
  readonly indexSegment: number | undefined;
  /** The bases in progress. */
  readonly started: readonly Pick<Base, "name" | "segment">[];
}

export interface CheckerParts {
  readonly store: Store;
  readonly marker: Marker;
  readonly clock: Timers;
  readonly retries: Retries;
  readonly expected: () => Expected;
  readonly onLoss: (loss: Loss) => void;
}

/** A base, or a folder of segments by its number. */
type Unit = Base | number;

class Closed extends Error {}

/**
 * Looks for every object that the index names, by listings and beside the appender, which never waits for it
 * (R94). An object counts as lost only if the index still needs it after a read has missed it, because the
 * index drops an object before a sweep removes it.
 */
export class Checker {
  /** The start of the last pass that has covered the latest state. */
  checkedMs: number | undefined;
  readonly #parts: CheckerParts;
  /** The bases and folders of earlier times that the current cycle has not checked yet. */
  #earlier: Unit[] = [];
  #requestsOfPass = 0;
  #requestedMs = 0;
  #isClosed = false;
  #endPause = (): void => {};

  constructor(parts: CheckerParts) {
    this.#parts = parts;
  }

  /**
   * Resolves after `close`.
   * @throws FatalError if another archive has taken the place of this one
   */
  async run(): Promise<void> {
    const { clock } = this.#parts;
    try {
      for (;;) {
        const startMs = clock.nowMs();
        await this.#pass(startMs);
        await this.#pauseUntil(startMs + passEveryMs);
      }
    } catch (error) {
      if (!(error instanceof Closed)) throw error;
    }
  }

  close(): void {
    this.#isClosed = true;
    this.#endPause();
  }

  async #pass(startMs: number): Promise<void> {
    this.#requestsOfPass = 0;
    await this.#checkMarker();
    const { latest, earlier } = unitsOf(this.#parts.expected());
    for (const unit of latest) await this.#check(unit);
    this.checkedMs = startMs;
    if (this.#earlier.length === 0) this.#earlier = earlier;
    for (const unit of this.#earlier.splice(0, earlierPerPassMax)) await this.#check(unit);
  }

  #check(unit: Unit): Promise<void> {
    return typeof unit === "number" ? this.#checkFolder(unit) : this.#checkBase(unit);
  }

  /**
   * Creates the marker again if it is missing. It never changes, so it is the one object that can be put
   * back.
   */
  async #checkMarker(): Promise<void> {
    const { store, marker, onLoss } = this.#parts;
    const found = await this.#request(() => readMarker(store));
    if (found?.id === marker.id) return;
    if (found !== undefined)
      throw new FatalError("failed", `${store.location} now holds another archive, ${found.id}`);
    onLoss({ kind: "marker", detail: `${markerName} is missing` });
    await this.#request(() => store.create(markerName, encodeMarker(marker)));
  }

  async #checkBase(base: Base): Promise<void> {
    if (!this.#isNeeded(base)) return;
    const detail = await this.#damageOf(base);
    if (detail !== undefined && this.#isNeeded(base))
      this.#parts.onLoss({ kind: "base", base: base.name, detail });
  }

  #isNeeded({ name }: Base): boolean {
    return basesOf(this.#parts.expected().index).some(
      (base) => base.name === name && base.cut?.untilMicros !== 0,
    );
  }

  async #damageOf(base: Base): Promise<string | undefined> {
    const { store } = this.#parts;
    const read = () => this.#request(() => readManifest(store, base).catch(asDamage));
    let parts = await read();
    if (parts instanceof DamageError) parts = await this.#checkMarker().then(read);
    if (parts instanceof DamageError) return `${parts.object} ${parts.why}`;
    const listed = await this.#list(`bases/${base.name}`);
    for (const name of chunkNames(base, parts))
      if (!listed.has(name) && (await this.#isMissing(name))) return `${name} is missing`;
    return undefined;
  }

  async #checkFolder(folder: number): Promise<void> {
    const { store, marker, expected, onLoss } = this.#parts;
    const first = folder * segmentsPerFolder;
    // A segment that is appended during the listing need not be in it.
    const last = Math.min(first + segmentsPerFolder - 1, expected().lastSegment);
    const nextNeeded = (from: number): number => firstNeededSegment(expected(), from);
    if (nextNeeded(first) > last) return;
    const listed = await this.#list(segmentName(first).replace(/\/[^/]*$/, ""));
    for (let segment = first; segment <= last; segment++) {
      const name = segmentName(segment);
      if (listed.has(name) || nextNeeded(segment) !== segment || !(await this.#isMissing(name))) continue;
      const reachedMicros = await this.#request(() => segmentEnd(store, marker.id, segment - 1));
      if (nextNeeded(segment) === segment)
        onLoss({ kind: "segment", segment, reachedMicros, detail: `${name} is missing` });
    }
  }

  async #list(folder: string): Promise<ReadonlySet<string>> {
    const names = await this.#request(() => this.#parts.store.list(folder));
    return new Set(names.map((name) => `${folder}/${name}`));
  }

  /**
   * Confirms a suspicion, because the listings of some stores lag behind their writes. The marker comes
   * first: while a volume is unmounted, its check waits, and no object counts as lost.
   */
  async #isMissing(name: string): Promise<boolean> {
    await this.#checkMarker();
    return (await this.#request(() => this.#parts.store.read(name))) === undefined;
  }

  /**
   * Sends a paced request to the store, and retries it without end.
   * @throws Closed
   */
  async #request<T>(send: () => Promise<T>): Promise<T> {
    const { clock, retries } = this.#parts;
    const result = await retries.run("the check of the archive", async () => {
      this.#requestsOfPass += 1;
      const isPaced = this.#requestsOfPass > burstRequests;
      await this.#pauseUntil(isPaced ? this.#requestedMs + requestEveryMs : 0);
      this.#requestedMs = clock.nowMs();
      return await send();
    });
    if (this.#isClosed) throw new Closed();
    return result;
  }

  /** @throws Closed */
  async #pauseUntil(endMs: number): Promise<void> {
    const { clock } = this.#parts;
    if (!this.#isClosed && endMs > clock.nowMs()) {
      await new Promise<void>((resolve) => {
        const cancel = clock.after(endMs - clock.nowMs(), resolve);
        this.#endPause = () => {
          cancel();
          resolve();
        };
      });
    }
    if (this.#isClosed) throw new Closed();
  }
}

function basesOf({ spans }: ArchiveIndex): readonly Base[] {
  return spans.flatMap(({ bases }) => bases);
}

/** The latest state needs each keyspace's last base that is not cut, and all segments since. */
function unitsOf({
  index,
  lastSegment,
  indexSegment,
  started,
}: Expected): Record<"latest" | "earlier", Unit[]> {
  const current = new Set(liveSpans(index).flatMap(({ bases }) => bases.findLast(({ cut }) => !cut) ?? []));
  const firstSegment = [...current, ...started].reduce(
    (first, { segment }) => Math.min(first, segment),
    indexSegment ?? lastSegment,
  );
  const oldest = folderOf(index.firstSegment);
  const recent = folderOf(firstSegment);
  const newest = folderOf(lastSegment);
  return {
    latest: [...current, ...numbersFrom(recent, newest + 1)],
    earlier: [...basesOf(index).filter((base) => !current.has(base)), ...numbersFrom(oldest, recent)],
  };
}

/** The lowest number from `from` on that a base or the index needs; infinite if there is none. */
function firstNeededSegment({ index, indexSegment = 0, started }: Expected, from: number): number {
  const ofIndex = { segment: indexSegment, cut: { untilMicros: 0, segment: indexSegment + 1 } };
  let first = Number.POSITIVE_INFINITY;
  for (const need of [...basesOf(index), ...started, ofIndex]) {
    const number = Math.max(from, need.segment, 1);
    if (needsSegment(need, number)) first = Math.min(first, number);
  }
  return first;
}

function folderOf(segment: number): number {
  return Math.floor(segment / segmentsPerFolder);
}

function numbersFrom(first: number, end: number): number[] {
  return Array.from({ length: Math.max(0, end - first) }, (_, i) => first + i);
}
