import { type GroupId, noBytes, ProtocolError } from "#proto";
import { invariant } from "#runtime";
import { type Batch, type Engine, PackedRows, type Range, readEach, whenFetched } from "#storage";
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

/**
 * Stores the rows of one incoming snapshot, and changes no existing state (R4). Chunks are staged in rows of
 * their own, except that those in claimed ranges are ingested in place (ADR 89).
 */
export class ReceivedRows {
  readonly #parts: ReceivedRowsParts;
  readonly #claims: Claims;
  readonly #group: GroupId;
  readonly #declared: readonly Range[];
  /** A stream is `ended` once it is complete. */
  #state: "staging" | "claiming" | "ingesting" | "ended" | "discarded" = "staging";
  #stagedChunks = 0;
  #ingestsInFlight = 0;

  /** @param declared - the ranges of the snapshot. Rows outside them are rejected. */
  constructor(parts: ReceivedRowsParts, claims: Claims, group: GroupId, declared: readonly Range[]) {
    this.#parts = parts;
    this.#claims = claims;
    this.#group = group;
    this.#declared = declared;
  }

  get ingestsInFlight(): number {
    return this.#ingestsInFlight;
  }

  /** Further chunks would be staged, so the sender should wait. */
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
    this.#state = "claiming";
    const onPrepared = (isPrepared: boolean): void => {
      if (this.isClaiming) this.#state = isPrepared ? "ingesting" : "staging";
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
   * @param stored - does not run after `discard`
   * @throws ProtocolError
   */
  add(body: Uint8Array, stored: () => void): void {
    const page = this.#state === "ingesting" ? PackedRows.parse(body) : undefined;
    if (page !== undefined && isInOneOf(page, this.#claimed))
      return this.#parts.writer.ingest(page, this.#beginIngest(stored));
    if (!isWithin(decodeBlock(body), this.#declared))
      throw new ProtocolError("snapshot rows: one is outside its ranges");
    const batch = this.#parts.engine.batch();
    batch.put("meta", stagingRow(this.#group, this.#stagedChunks), body);
    this.#stagedChunks += 1;
    this.#parts.writer.writeUnsynced(batch);
    stored();
  }

  /** Calls `then` once the next synced write will make all rows durable, unless they are discarded first. */
  end(then: () => void): void {
    const hasIngested = this.#state === "ingesting";
    this.#state = "ended";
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
