import { type GroupId, noBytes, ProtocolError } from "#proto";
import { invariant } from "#runtime";
import { type Batch, type Engine, type PackedRows, type Range, readEach, whenFetched } from "#storage";
import type { FailStop } from "../io/fail-stop.ts";
import { containsRow } from "../io/ranges.ts";
import type { Writer } from "../io/writer.ts";
import { leftoverRow, leftoverValue } from "../log/rows.ts";
import { stagingRow } from "./rows.ts";
import { decodeBlock, type InstallMarker, type RowBlock } from "./wire.ts";

export interface ReceivedRowsParts {
  readonly engine: Engine;
  readonly failStop: Pick<FailStop, "guarded">;
  readonly writer: Pick<Writer, "writeUnsynced" | "ingest" | "syncIngests">;
  /** Starts to delete ranges that the group's leftover row lists, and then that row. */
  readonly abandon: (group: GroupId, ranges: readonly Range[]) => void;
}

/** The ranges that each stream has claimed. Nothing else may write or delete their rows. */
export type Claims = Map<ReceivedRows, readonly Range[]>;

/** A sender that keeps to its window has at most half as many chunks waiting for a claim. */
const heldChunksMax = 32;

/** A validated chunk. `page` is absent if it can only be staged. */
interface Chunk {
  readonly body: Uint8Array;
  readonly page: PackedRows | undefined;
}

/** What a stream's rows need to know of it. */
export interface RowsStream {
  readonly group: GroupId;
  /** The ranges of the snapshot. Rows outside them are rejected. */
  readonly ranges: readonly Range[];
  /** Whether `claim` may follow. */
  readonly mayClaim: boolean;
  /** Called when further chunks can be acknowledged, but not after `discard`. */
  readonly onStored: () => void;
}

/**
 * Stores the rows of one incoming snapshot, and changes no existing state (R4). Chunks are staged in rows of
 * their own, except that those in claimed ranges are ingested in place (ADR 89). The chunks that precede
 * a claim wait in memory, because a staged row costs the main thread far more than an ingested one.
 */
export class ReceivedRows {
  readonly #parts: ReceivedRowsParts;
  readonly #claims: Claims;
  readonly #group: GroupId;
  readonly #declared: readonly Range[];
  readonly #onStored: () => void;
  /** A stream is `ended` once it is complete. */
  #state: "holding" | "claiming" | "staging" | "ingesting" | "ended" | "discarded";
  /** Empty unless the stream is holding or claiming. */
  readonly #held: Chunk[] = [];
  #stagedChunks = 0;
  #ingestsInFlight = 0;

  constructor(parts: ReceivedRowsParts, claims: Claims, stream: RowsStream) {
    this.#parts = parts;
    this.#claims = claims;
    this.#group = stream.group;
    this.#declared = stream.ranges;
    this.#onStored = stream.onStored;
    this.#state = stream.mayClaim ? "holding" : "staging";
  }

  get ingestsInFlight(): number {
    return this.#ingestsInFlight;
  }

  /** Further chunks would take memory, so the sender should wait. */
  get isClaiming(): boolean {
    return this.#state === "claiming";
  }

  get #claimed(): readonly Range[] {
    return this.#claims.get(this) ?? [];
  }

  /**
   * Claims some of the declared ranges in the background, if they have no rows. The claim is durable before
   * the first ingest, so a restart deletes what an interrupted stream has written.
   * @param isFree - whether the ranges have no owner now
   */
  claim(ranges: readonly Range[], isFree: () => boolean): void {
    const { engine, writer, failStop } = this.#parts;
    if (this.#state !== "holding") return;
    if (ranges.length === 0) return this.#release("staging");
    this.#state = "claiming";
    const onPrepared = (isPrepared: boolean): void => {
      if (this.isClaiming) failStop.guarded(() => this.#release(isPrepared ? "ingesting" : "staging"));
    };
    const onChecked = (areEmpty: boolean): void => {
      if (!areEmpty || !this.isClaiming || !isFree()) return onPrepared(false);
      this.#claims.set(this, ranges);
      const batch = engine.batch();
      batch.put("meta", leftoverRow(this.#group), leftoverValue(ranges));
      writer.writeUnsynced(batch);
      engine.prepareIngest(onPrepared);
    };
    whenFetched(
      engine.fetches,
      "claims",
      () => haveNoRows(engine, ranges),
      (areEmpty) => failStop.guarded(() => onChecked(areEmpty)),
    );
  }

  /**
   * Validates a chunk and stores it, because an install cannot be undone once its marker is written.
   * @param parsed - the result of `PackedRows.parse` for `body`
   * @throws ProtocolError
   */
  add(body: Uint8Array, parsed: PackedRows | undefined): void {
    const page = parsed !== undefined && isInOneOf(parsed, this.#declared) ? parsed : undefined;
    if (page === undefined && !isWithin(decodeBlock(body), this.#declared))
      throw new ProtocolError("snapshot rows: one is outside its ranges");
    if (this.#held.length === heldChunksMax) this.#release("staging");
    if (this.#state === "holding" || this.#state === "claiming") this.#held.push({ body, page });
    else if (this.#store({ body, page }) === "ingesting") return;
    this.#onStored();
  }

  /** Stores the held chunks as `state` requires. */
  #release(state: "staging" | "ingesting" | "ended"): void {
    this.#state = state;
    for (const chunk of this.#held.splice(0)) this.#store(chunk);
  }

  #store({ body, page }: Chunk): "ingesting" | "staged" {
    const { engine, writer } = this.#parts;
    if (this.#state === "ingesting" && page !== undefined && isInOneOf(page, this.#claimed)) {
      writer.ingest(page, this.#beginIngest(this.#onStored));
      return "ingesting";
    }
    const batch = engine.batch();
    batch.put("meta", stagingRow(this.#group, this.#stagedChunks), body);
    this.#stagedChunks += 1;
    writer.writeUnsynced(batch);
    return "staged";
  }

  /** Calls `then` once the next synced write will make all rows durable, unless they are discarded first. */
  end(then: () => void): void {
    const hasIngested = this.#state === "ingesting";
    this.#release("ended");
    if (hasIngested) this.#parts.writer.syncIngests(this.#beginIngest(then));
    else then();
  }

  /** Passes the rows to the install marker, which `batch` must write. */
  commit(batch: Batch): Pick<InstallMarker, "chunks" | "ingested"> {
    invariant(this.#state === "ended" && this.#ingestsInFlight === 0, "a marker follows all its rows (R4)");
    const stored = { chunks: this.#stagedChunks, ingested: this.#claimed };
    if (this.#claims.delete(this)) batch.delete("meta", leftoverRow(this.#group));
    this.#stagedChunks = 0;
    return stored;
  }

  /** Deletes the rows, unless they are committed. */
  discard(): void {
    const batch = this.#parts.engine.batch();
    for (let i = 0; i < this.#stagedChunks; i++) batch.delete("meta", stagingRow(this.#group, i));
    if (batch.size > 0) this.#parts.writer.writeUnsynced(batch);
    this.#state = "discarded";
    this.#abandonIfIdle();
  }

  /** @returns the callback for the end of the ingest */
  #beginIngest(then: () => void): () => void {
    this.#ingestsInFlight += 1;
    return () => {
      this.#ingestsInFlight -= 1;
      if (this.#state === "discarded") this.#abandonIfIdle();
      else then();
    };
  }

  /** The deletion would miss the rows of an ingest in flight. */
  #abandonIfIdle(): void {
    const ranges = this.#claimed;
    if (this.#ingestsInFlight === 0 && this.#claims.delete(this)) this.#parts.abandon(this.#group, ranges);
  }
}

function haveNoRows(engine: Engine, ranges: readonly Range[]): boolean {
  let fields = 0;
  readEach(ranges, (range) => {
    fields += engine.scan(range, { limit: 1 }).rows.length;
  });
  return fields === 0;
}

/** The keys of a page ascend, so a range that has its first and its last key has all of them. */
function isInOneOf(page: PackedRows, ranges: readonly Range[]): boolean {
  if (page.size === 0) return false;
  const ends = [page.key(0), page.key(page.size - 1)];
  return ranges.some((range) => ends.every((key) => containsRow([range], page.family, key)));
}

function isWithin({ family, rows }: RowBlock, ranges: readonly Range[]): boolean {
  const ofFamily = ranges.filter((range) => range.family === family);
  for (let i = 0; i < rows.length; i += 2)
    if (!containsRow(ofFamily, family, rows[i] ?? noBytes)) return false;
  return true;
}
