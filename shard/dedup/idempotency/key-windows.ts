import { FieldReader, type IdempotencyKeyKind, kindOfId, readIntegers } from "#proto";
import { invariant } from "#runtime";
import { type EntryTime, TimeWatermark } from "../time-watermark.ts";
import { RecordWindow } from "./window.ts";

/** The retention of the records that evict each other. */
export class KeyWindow {
  readonly window: RecordWindow = new RecordWindow();
  /** The latest time in the id of a deleted record. */
  readonly lowWatermark: TimeWatermark = new TimeWatermark();

  absorb(other: KeyWindow, time: EntryTime | undefined): void {
    this.window.absorb(other.window);
    this.lowWatermark.absorb(other.lowWatermark, time);
  }

  /** The stored form. */
  fields(): readonly unknown[] {
    const { window, lowWatermark } = this;
    return [window.cutoffMicros, window.buckets, lowWatermark.ms, lowWatermark.suspension() ?? null];
  }

  /** @throws ProtocolError */
  static from(fields: unknown): KeyWindow {
    const f = new FieldReader(fields, "window of idempotency keys");
    const loaded = new KeyWindow();
    const cutoffMicros = f.integer();
    loaded.window.load(readIntegers(f), cutoffMicros);
    loaded.lowWatermark.load(f.integer(), f);
    return loaded;
  }
}

/**
 * The windows of a shard's idempotency keys. After `separate`, each kind of key has its own, so the keys that
 * clients generate for their retries evict none that a caller has chosen (R69).
 */
export class KeyWindows {
  /** Until the separation, that of all keys. Afterwards, that of the kind `timed`. */
  readonly first: KeyWindow = new KeyWindow();
  #byKind: Readonly<Record<IdempotencyKeyKind, KeyWindow>> | undefined;
  #all: readonly KeyWindow[] = [this.first];

  get isSeparated(): boolean {
    return this.#byKind !== undefined;
  }

  get all(): readonly KeyWindow[] {
    return this.#all;
  }

  /** Those of the keys that callers choose. */
  get chosen(): readonly KeyWindow[] {
    return this.#all.filter((each) => each !== this.#byKind?.generated);
  }

  /**
   * Rises with every cutoff, so the sweep can tell that a pass is due. Before the separation it is the
   * cutoff. The later windows count a quarter, which keeps it a safe integer at any clock (R25).
   */
  get cutoffMark(): number {
    let mark = 0;
    for (const each of this.#all) mark += Math.ceil(each.window.cutoffMicros / (each === this.first ? 1 : 4));
    return mark;
  }

  /** That of the keys without a time. */
  get plain(): KeyWindow {
    return this.#byKind?.plain ?? this.first;
  }

  of(id: Uint8Array): KeyWindow {
    return this.#byKind?.[kindOfId(id)] ?? this.first;
  }

  /** The kinds of the earlier records are not counted, so each window starts with all of them. */
  separate(): void {
    if (this.isSeparated) return;
    const { first } = this;
    this.load([first.fields(), first.fields()]);
    for (const { window, lowWatermark } of this.#all) {
      invariant(
        window.cutoffMicros === first.window.cutoffMicros && lowWatermark.ms === first.lowWatermark.ms,
        "a separation evicts no record, and admits no retry of an evicted one (R69)",
      );
    }
  }

  absorb(other: KeyWindows, time: EntryTime | undefined): void {
    if (other.isSeparated) this.separate();
    invariant(this.#all.length >= other.#all.length, "a merge keeps every window of its source (R69)");
    for (const [at, own] of this.#all.entries()) own.absorb(other.#all[at] ?? other.first, time);
  }

  /** The stored form of all but `first`; undefined before the separation. */
  fields(): readonly unknown[] | undefined {
    return this.#byKind && [this.#byKind.plain.fields(), this.#byKind.generated.fields()];
  }

  /** @throws ProtocolError */
  load(fields: unknown): void {
    if (fields === undefined) {
      this.#byKind = undefined;
      this.#all = [this.first];
      return;
    }
    const f = new FieldReader(fields, "windows of idempotency keys");
    const plain = KeyWindow.from(f.any());
    const generated = KeyWindow.from(f.any());
    this.#byKind = { timed: this.first, plain, generated };
    this.#all = [this.first, plain, generated];
  }
}
