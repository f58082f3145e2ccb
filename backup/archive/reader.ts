import { formatTime } from "#proto/times";
import { BackupError } from "../base/errors.ts";
import type { Store } from "../base/store.ts";
import type { PartHead, PartLine } from "../format/parts.ts";
import {
  type ArchiveIndex,
  type Base,
  type Coverage,
  emptyIndex,
  endOf,
  type Gap,
  gapsOf,
  includes,
  lifeOf,
  rangeOfBase,
  rangesOf,
  rangeText,
  type Span,
  type TimeRange,
} from "./archive-index.ts";
import { readManifest, readParts, type StoredPart } from "./bases.ts";
import { findLostMarker } from "./lost-marker.ts";
import {
  asDamage,
  DamageError,
  type Marker,
  markerName,
  readAhead,
  readMarker,
  segmentName,
} from "./objects.ts";
import {
  type ArchivedTransaction,
  backlogOf,
  checkChain,
  decodeSegment,
  findTail,
  readSegment,
  type Segment,
  type Tail,
  transactionsOf,
} from "./segments.ts";

const segmentsAhead = 16;
/** `refresh` lists the store after this many new segments, and after as many calls without one. */
const tailStepsMax = 16;
const rangesShownMax = 8;

/** One keyspace at the time of a plan. */
export interface PlannedKeyspace {
  readonly name: string;
  /**
   * The `span` of its changes. While plans have the same one, the transactions between their times lead from
   * one state of the keyspace to the other. A gap or a re-creation changes it.
   */
  readonly span: number;
  readonly base: Base;
  /** The shape, for `SavedKeyspace`: the headers of the base's parts, with the latest archived tier. */
  readonly heads: readonly PartHead[];
  /** The latest archived `history_ms`. */
  readonly historyMs: number;
  readonly parts: readonly StoredPart[];
}

/** The state at `timeMicros` is each keyspace's base, overwritten by `changes(plan)`. */
export interface Plan {
  readonly timeMicros: number;
  readonly keyspaces: readonly PlannedKeyspace[];
  /** The keyspace to which the plan is limited. */
  readonly only: string | undefined;
}

/** The transactions that a read wants: those above `afterMicros` and up to `untilMicros`. */
interface Period {
  /** No earlier segment has one of them. */
  readonly first: number;
  readonly afterMicros: number;
  readonly untilMicros: number;
  /** The keyspace whose restorable times an error lists. */
  readonly only: string | undefined;
}

/**
 * @param onLostMarker - if given, an archive opens without its marker where the other objects determine it.
 *   The callback receives the description of the loss and its repair.
 * @throws BackupError if the store holds no archive, or fails
 */
export async function openArchive(store: Store, onLostMarker?: (text: string) => void): Promise<Archive> {
  const marker = (await readMarker(store)) ?? (await deriveMarker(store, onLostMarker));
  const archive = new Archive(store, marker);
  await archive.refresh();
  return archive;
}

async function deriveMarker(store: Store, onLostMarker?: (text: string) => void): Promise<Marker> {
  const lost = await findLostMarker(store);
  if (lost === undefined)
    throw new BackupError("failed", `${store.location} holds no archive: ${markerName} is missing`);
  if (lost.marker === undefined || onLostMarker === undefined)
    throw new BackupError("failed", `the archive ${store.location} is damaged: ${lost.text}`);
  onLostMarker(lost.text);
  return lost.marker;
}

/**
 * Reads an archive, possibly while an archiver writes it. Every method may throw a StoreError. Streams verify
 * what they yield. After a DamageError, whose message lists the remaining times, the ranges and plans avoid
 * that object: a new plan for the same time uses an older base if there is one.
 */
export class Archive {
  readonly id: string;
  readonly marker: Marker;
  readonly store: Store;
  #tail: Tail | undefined;
  /** The damage that hides the segments after the tail. */
  #tailDamage: DamageError | undefined;
  #refreshesUntilList = 0;
  /** The position at which the last stream of transactions ended. */
  #cursor: Omit<Segment, "lines"> | undefined;
  readonly #damagedBases = new Set<string>();
  /** For each damaged segment, a time up to which the segments before it reach. */
  readonly #damagedSegments = new Map<number, number>();
  readonly #manifests = new Map<string, readonly StoredPart[]>();

  constructor(store: Store, marker: Marker) {
    this.id = marker.id;
    this.marker = marker;
    this.store = store;
  }

  get index(): ArchiveIndex {
    return this.#tail?.index ?? emptyIndex;
  }

  /** The end of the archive, as of the last `refresh`. It is not necessarily restorable. */
  get tail(): Tail | undefined {
    return this.#tail;
  }

  /** The latest archived time of any keyspace. It is after the tail's while a keyspace is behind. */
  get endMicros(): number {
    return endOf(this.#coverage);
  }

  /** The damage that hides the latest segments, if any. */
  get tailDamage(): DamageError | undefined {
    return this.#tailDamage;
  }

  /**
   * Looks for new segments. If there is none, that usually costs one read.
   * @returns whether there are any
   */
  async refresh(): Promise<boolean> {
    const before = this.#tail?.head.segment;
    if (this.#refreshesUntilList-- <= 0 || !(await this.#followTail())) {
      const { tail, damage } = await findTail(this.store, this.id);
      this.#tail = tail;
      this.#tailDamage = damage;
      this.#refreshesUntilList = tailStepsMax;
    }
    const { index } = this;
    const names = new Set(index.spans.flatMap(({ bases }) => bases.map(({ name }) => name)));
    for (const name of this.#manifests.keys()) if (!names.has(name)) this.#manifests.delete(name);
    return this.#tail?.head.segment !== before;
  }

  /** Finds the end by a list, since pruning may have removed the segments that follow the known one. */
  async relist(): Promise<void> {
    this.#refreshesUntilList = 0;
    await this.refresh();
  }

  /** @returns false if the end must be found by a list */
  async #followTail(): Promise<boolean> {
    for (let steps = 0; steps < tailStepsMax; steps++) {
      const tail = this.#tail;
      if (tail === undefined || this.#tailDamage !== undefined) return false;
      const number = tail.head.segment + 1;
      const bytes = await this.store.read(segmentName(number));
      if (bytes === undefined) return true;
      try {
        const { head, sha256, index = tail.index } = decodeSegment(this.store, this.id, number, bytes);
        if (head.previous !== tail.sha256) return false;
        this.#tail = { head, sha256, index };
        this.#refreshesUntilList = tailStepsMax;
      } catch (error) {
        if (error instanceof DamageError) return false;
        throw error;
      }
    }
    return false;
  }

  /**
   * The times at which one keyspace, or else all of them, can be restored. Ascending. A lost object counts
   * only after a read has missed it, because it may have been put back.
   */
  restorableRanges(keyspace?: string): readonly TimeRange[] {
    return rangesOf(this.#coverage, keyspace);
  }

  gaps(): readonly Gap[] {
    return gapsOf(this.#coverage);
  }

  /**
   * Reads at most the manifests of the bases.
   * @param at - a commit time; `latest` is the last restorable one
   * @param only - a keyspace. Gaps of the others then do not matter.
   * @throws BackupError with the restorable times if `at` is not one of them
   */
  async plan(at: number | "latest", only?: string): Promise<Plan> {
    const timeMicros = this.#resolve(at, only);
    const keyspaces: PlannedKeyspace[] = [];
    for (const span of this.index.spans) {
      if (!includes(lifeOf(span), timeMicros) || (only ?? span.keyspace.name) !== span.keyspace.name)
        continue;
      const usable = span.bases.filter((one) => includes(rangeOfBase(this.#coverage, span, one), timeMicros));
      // A base that is cut before this time is the last resort: its missing object may have been put back.
      const base =
        usable.findLast(({ cut }) => (cut?.untilMicros ?? timeMicros) >= timeMicros) ?? usable.at(-1);
      if (base !== undefined) keyspaces.push(await this.planBase(span, base, only));
    }
    return { timeMicros, keyspaces, only };
  }

  /**
   * Reads the manifest of any base of the index.
   * @throws DamageError
   */
  async planBase({ id, keyspace }: Span, base: Base, only?: string): Promise<PlannedKeyspace> {
    const parts =
      this.#manifests.get(base.name) ??
      (await readManifest(this.store, base).catch((error: unknown) => {
        throw this.#noted(error, only, () => this.#damagedBases.add(base.name));
      }));
    this.#manifests.set(base.name, parts);
    const { name, tier, historyMs } = keyspace;
    const heads = parts.map(({ head: { tier: _, ...head } }) =>
      tier === undefined ? head : { ...head, tier },
    );
    return { name, span: id, base, heads, historyMs, parts };
  }

  #resolve(at: number | "latest", only: string | undefined): number {
    const { location } = this.store;
    if (only !== undefined && !this.index.spans.some(({ keyspace }) => keyspace.name === only))
      throw this.#tailDamage ?? new BackupError("notFound", `${location} has no keyspace ${only}`);
    const ranges = this.restorableRanges(only);
    if (at !== "latest" && ranges.some((range) => includes(range, at))) return at;
    const isAtEnd = at === "latest" || at > this.#coverage.untilMicros;
    if (this.#tailDamage !== undefined && isAtEnd) throw this.#noted(this.#tailDamage, only, () => {});
    const lastMicros = ranges.at(-1)?.toMicros;
    // Damage must not turn `latest` into an earlier time.
    const { limitOf: _, ...undamaged } = this.#coverage;
    const intact = rangesOf(undamaged, only).at(-1);
    if (at === "latest" && lastMicros !== undefined && lastMicros === intact?.toMicros) return lastMicros;
    const micros = at === "latest" ? intact?.toMicros : at;
    if (micros === undefined)
      throw new BackupError("failed", `${location} has no restorable time: no base is complete yet`);
    const gap = this.gaps().find((one) => includes(one, micros));
    const why = gap === undefined ? "" : ` (${gap.reason})`;
    const what = `${location} cannot restore ${only === undefined ? "" : `keyspace ${only} at `}${formatTime(micros)}`;
    throw new BackupError("failed", `${what}${why}${this.#advice(only)}`);
  }

  /**
   * The lines of a keyspace's base: for each part its header, its rows and its end.
   * @throws DamageError
   */
  async *baseLines({ base, parts }: PlannedKeyspace, only?: string): AsyncIterable<readonly PartLine[]> {
    try {
      yield* readParts(this.store, base, parts);
    } catch (error) {
      throw this.#noted(error, only, () => this.#damagedBases.add(base.name));
    }
  }

  /**
   * The transactions that lead from the bases of a plan to its time, with only the changes that those bases
   * need.
   * @throws DamageError
   */
  async *changes({ keyspaces, timeMicros, only }: Plan): AsyncIterable<readonly ArchivedTransaction[]> {
    const after = new Map(keyspaces.map(({ span, base }) => [span, base.afterMicros]));
    const bases = keyspaces.map(({ base }) => base).filter(({ afterMicros }) => afterMicros < timeMicros);
    if (bases.length === 0) return;
    const afterMicros = Math.min(...bases.map((base) => base.afterMicros));
    const first = Math.min(...bases.map((base) => base.segment));
    // Only a plan of one keyspace can be later than the log.
    const span = keyspaces[0]?.span ?? 0;
    for await (const found of this.#readWithBacklog(
      { first, afterMicros, untilMicros: timeMicros, only },
      span,
    )) {
      const needed = found.flatMap((transaction) => {
        const isNeeded = (span: number): boolean => transaction.timeMicros > (after.get(span) ?? timeMicros);
        const changes = transaction.changes.filter(({ span }) => isNeeded(span));
        return changes.length === 0 ? [] : [{ ...transaction, changes }];
      });
      if (needed.length > 0) yield needed;
    }
  }

  /**
   * All archived transactions above `afterMicros` and up to `untilMicros`, in order, a segment at a time. A
   * call that continues the previous one needs no search.
   * @throws BackupError if the period is pruned or not yet archived; DamageError
   */
  async *transactions(
    afterMicros: number,
    untilMicros: number,
  ): AsyncIterable<readonly ArchivedTransaction[]> {
    if (afterMicros >= untilMicros) return;
    if (untilMicros > this.#coverage.untilMicros)
      throw new BackupError("failed", `${this.store.location} ends before ${formatTime(untilMicros)}`);
    yield* this.#read({ first: await this.#locate(afterMicros), afterMicros, untilMicros, only: undefined });
  }

  /** Reads every segment of the index, and yields the damage. */
  async *checkSegments(): AsyncIterable<DamageError | readonly ArchivedTransaction[]> {
    let previous: Segment | undefined;
    let number = this.index.firstSegment;
    let reachedMicros = 0;
    for await (const { bytes } of readAhead(this.store, this.#namesFrom(number), segmentsAhead)) {
      try {
        const segment = decodeSegment(this.store, this.id, number, bytes);
        if (previous !== undefined) checkChain(this.store, previous, segment);
        for (const backlog of segment.head.backlogs ?? []) backlogOf(this.store, segment.head, backlog);
        yield transactionsOf(this.store, segment);
        previous = segment;
        reachedMicros = segment.head.untilMicros;
      } catch (error) {
        if (!(error instanceof DamageError)) throw error;
        this.#damagedSegments.set(number, reachedMicros);
        previous = undefined;
        yield error;
      }
      number += 1;
    }
  }

  async *#readWithBacklog(period: Period, span: number): AsyncIterable<readonly ArchivedTransaction[]> {
    const { untilMicros: loggedMicros = 0, backlogs } = this.#tail?.head ?? {};
    const backlog = backlogs?.find((one) => one.span === span);
    if (backlog === undefined || period.untilMicros <= loggedMicros) return yield* this.#read(period);
    if (period.afterMicros < loggedMicros) yield* this.#read({ ...period, untilMicros: loggedMicros });
    const first = Math.max(period.first, backlog.firstSegment);
    yield* this.#read({ ...period, first, afterMicros: Math.max(period.afterMicros, loggedMicros) }, span);
  }

  /** @param backlogSpan - reads the backlog of this span in place of the log */
  async *#read(
    { first, afterMicros, untilMicros, only }: Period,
    backlogSpan?: number,
  ): AsyncIterable<readonly ArchivedTransaction[]> {
    let previous = this.#cursor?.head.segment === first - 1 ? this.#cursor : undefined;
    let number = first;
    const tail = this.#tail;
    // After the loss of the last segments, an archiver writes others under their numbers.
    const replaced = (): DamageError =>
      new DamageError(
        this.store,
        segmentName(number),
        "was lost or replaced while the archive was being read",
      );
    try {
      for await (const { bytes } of readAhead(this.store, this.#namesFrom(first), segmentsAhead)) {
        const segment = decodeSegment(this.store, this.id, number, bytes);
        const { head, sha256 } = segment;
        if (previous !== undefined) checkChain(this.store, previous, segment);
        if (number === tail?.head.segment && sha256 !== tail.sha256) throw replaced();
        if (number === first && head.afterMicros > afterMicros) {
          const what = `the changes after ${formatTime(afterMicros)} are pruned from ${this.store.location}`;
          throw new BackupError("failed", `${what}${this.#advice(only)}`);
        }
        const period = { fromMicros: afterMicros + 1, toMicros: untilMicros };
        const backlog = head.backlogs?.find(({ span }) => span === backlogSpan);
        const all =
          backlog === undefined ? transactionsOf(this.store, segment) : backlogOf(this.store, head, backlog);
        const found = all.filter((one) => includes(period, one.timeMicros));
        if (found.length > 0) yield found;
        previous = { head, sha256, index: undefined };
        this.#cursor = previous;
        if ((backlog ?? head).untilMicros >= untilMicros) return;
        number += 1;
      }
      throw replaced();
    } catch (error) {
      const reachedMicros = previous?.head.untilMicros ?? 0;
      throw this.#noted(error, only, () => this.#damagedSegments.set(number, reachedMicros));
    }
  }

  *#namesFrom(first: number): Iterable<string> {
    const last = this.#tail?.head.segment ?? 0;
    for (let number = first; number <= last; number++) yield segmentName(number);
  }

  /** The first segment that ends after `afterMicros`, or a damaged one that may be it. */
  async #locate(afterMicros: number): Promise<number> {
    let low = this.index.firstSegment;
    let high = this.#tail?.head.segment ?? 0;
    const head = this.#cursor?.head;
    if (head?.untilMicros === afterMicros && head.segment + 1 >= low) return head.segment + 1;
    if (head !== undefined && head.afterMicros <= afterMicros && afterMicros < head.untilMicros)
      return Math.max(head.segment, low);
    while (low < high) {
      const middle = Math.floor((low + high) / 2);
      const found = await this.#intactHead(middle, high);
      if (found === undefined || found.afterMicros > afterMicros) high = middle;
      else if (found.untilMicros > afterMicros) return found.segment;
      else low = Math.min(found.segment + 1, high);
    }
    return low;
  }

  async #intactHead(from: number, to: number): Promise<Segment["head"] | undefined> {
    for (let number = from; number <= to; number++) {
      const segment = await readSegment(this.store, this.id, number).catch(asDamage);
      if (!(segment instanceof DamageError)) return segment.head;
    }
    return undefined;
  }

  get #coverage(): Required<Coverage> {
    const limitOf = ({ name, segment, afterMicros }: Base): number => {
      if (this.#damagedBases.has(name)) return 0;
      let limitMicros = Number.MAX_SAFE_INTEGER;
      for (const [number, reachedMicros] of this.#damagedSegments)
        if (number >= segment) limitMicros = Math.min(limitMicros, Math.max(reachedMicros, afterMicros));
      return limitMicros;
    };
    const { untilMicros = 0, backlogs } = this.#tail?.head ?? {};
    return { index: this.index, untilMicros, backlogs, limitOf };
  }

  /** If `error` is damage, records it by `note`, and adds the times that remain to the message. */
  #noted(error: unknown, only: string | undefined, note: () => void): unknown {
    if (!(error instanceof DamageError)) return error;
    note();
    return new DamageError(this.store, error.object, error.why, this.#advice(only));
  }

  #advice(only: string | undefined): string {
    // The objects of other times were not read, so the losses that the index records count too.
    const { limitOf, ...coverage } = this.#coverage;
    const recordedLimitOf = (base: Base): number =>
      Math.min(limitOf(base), base.cut?.untilMicros ?? Number.MAX_SAFE_INTEGER);
    const ranges = rangesOf({ ...coverage, limitOf: recordedLimitOf }, only);
    if (ranges.length === 0) return "\n  no time can be restored";
    const omitted = ranges.length - rangesShownMax;
    const more = omitted > 0 ? `\n  and ${omitted} earlier ranges, which kvorum backup verify lists` : "";
    const shown = ranges.slice(-rangesShownMax).map((range) => `\n  restorable: ${rangeText(range)}`);
    return `${shown.join("")}${more}`;
  }
}
