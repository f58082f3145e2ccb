import { SlotCandidates } from "#legacy";
import { evenBoundaries, type Partition } from "#proto";
import { bytesOf } from "#proto/responses";
import type { Timers } from "../base/environment.ts";
import type { PartHead } from "../format/parts.ts";
import { byteLength, isExpired, type JsonBytes, type Row } from "../format/rows.ts";

const slotsMax = 2 ** 16;

/** The parameters that a keyspace is created with. An absent one takes the cluster's default. */
export interface Shape {
  readonly partition: Partition;
  readonly slots?: number | undefined;
  readonly shards?: number | undefined;
  readonly replicas?: number | undefined;
  readonly tier?: PartHead["tier"];
}

/** What a restore must know about the selected rows of a keyspace before it writes one. */
export class RowSummary {
  /** The number of keys, including the expired ones. */
  keys = 0;
  /** The largest value that has not expired. */
  largest: { readonly bytes: number; readonly key: JsonBytes } = { bytes: 0, key: "" };
  readonly #clock: Timers;

  constructor(clock: Timers) {
    this.#clock = clock;
  }

  add(row: Row): void {
    this.keys += 1;
    const bytes = byteLength(row.value);
    if (bytes > this.largest.bytes && !isExpired(row, this.#clock)) this.largest = { bytes, key: row.key };
  }
}

/** A keyspace of a backup or an archive. */
export interface SourceKeyspace {
  readonly name: string;
  readonly shape: Shape;
  /** Where the shards end, in hex; the open end of the keyspace is omitted. */
  readonly boundaries: readonly string[];
  /** Whether a new keyspace of this shape has the same boundaries without any split. */
  readonly isEvenlySplit: boolean;
  /** The length of its key history; 0 if it has none. */
  readonly historyMs: number;
  readonly rows: RowSummary;
}

/** What consecutive parts of a backup show about their keyspace. */
export class SavedKeyspace implements SourceKeyspace {
  readonly name: string;
  readonly boundaries: string[] = [];
  readonly historyMs: number;
  readonly rows: RowSummary;
  readonly #first: PartHead;
  #last: PartHead;
  readonly #slots: SlotCandidates | undefined;

  constructor(clock: Timers, head: PartHead, historyMs: number = head.history_ms ?? 0) {
    this.rows = new RowSummary(clock);
    this.historyMs = historyMs;
    this.name = head.keyspace;
    this.#first = head;
    this.#last = head;
    this.#slots = head.partition === "hash" && head.slots === undefined ? new SlotCandidates() : undefined;
    this.addPart(head);
  }

  addPart(head: PartHead): void {
    this.#last = head;
    if (head.end !== "") this.boundaries.push(head.end);
    this.#slots?.startPart(head);
  }

  addRow(row: Row, isSelected: boolean): void {
    if (isSelected) this.rows.add(row);
    this.#slots?.addKey(bytesOf(row.key));
  }

  /**
   * Earlier releases recorded only the partition. Their shard count is the number of parts, and the slots are
   * inferred.
   */
  get shape(): Shape {
    const { partition, slots, replicas, tier } = this.#first;
    const shards = this.#isComplete ? this.boundaries.length + 1 : this.#first.shards;
    return { partition, slots: slots ?? this.#inferredSlots(), shards, replicas, tier };
  }

  get isEvenlySplit(): boolean {
    return this.#isEvenOver(this.shape.slots ?? slotsMax);
  }

  get #isComplete(): boolean {
    return this.#first.start === "" && this.#last.end === "";
  }

  #isEvenOver(slots: number): boolean {
    if (!this.#isComplete || this.boundaries.length >= slots) return false;
    const even = evenBoundaries(slots, this.boundaries.length + 1).slice(1, -1);
    return even.every((boundary, i) => Buffer.from(boundary).toString("hex") === this.boundaries[i]);
  }

  #inferredSlots(): number | undefined {
    if (!this.#isComplete) return undefined;
    return this.#slots?.mostLikely(this.boundaries.length + 1, (slots) => this.#isEvenOver(slots));
  }
}
