import {
  type CutCommand,
  type CutLabel,
  type CutTtl,
  cutLabelFields,
  encode,
  FieldReader,
  type GroupId,
  noBytes,
  readCutLabel,
} from "#proto";
import type { Engine, OverlayBatch } from "#storage";
import type { NeededRows } from "../store/needed-rows.ts";
import type { KeyRange } from "../store/owned-rows.ts";
import { savedRow } from "../store/past-rows.ts";
import {
  loadPart,
  type RowsCopy,
  type RowWriter,
  stateFormat,
  stateParts,
  stateRow,
} from "../store/state-rows.ts";
import { saveUndoRow, sweepUndoRows, undoRows } from "../store/undo.ts";

/** One shard's share of an open snapshot. */
export interface Cut {
  readonly name: string;
  /** The cut contains exactly the changes up to this revision. */
  readonly micros: number;
  /** The expiry watermark at the cut (R26). */
  readonly watermarkMs: number;
  readonly keepBytes: number;
  /** Wall clock in ms since 1970. */
  expiresMs: number;
  /** The size of the undo rows that the cut needs. While it is 0, the live rows are the cut. */
  savedBytes: number;
  readonly label?: CutLabel | undefined;
}

type Release = Extract<CutCommand, { kind: "release" }>;

/**
 * A shard's hold and open cuts, as replicated state.
 *
 * A hold blocks nothing at apply. It only records that no data has changed since, and any change ends it. The
 * leader pauses writes so that the hold lasts, but safety does not depend on the leader or on its timers
 * (R54).
 */
export class CutTable {
  /** Whether a change of user rows must be reported to `beforeChange`. A write tests nothing else. */
  isActive = false;
  readonly #group: GroupId;
  /** The clock at the hold, or 0. */
  #heldMicros = 0;
  /** The open cuts, oldest first. */
  #open: Cut[] = [];
  /**
   * The newest cut, under which undo rows are saved even after it has closed. A row saved under an older cut
   * would take precedence over the one that this cut saved earlier.
   */
  #newestMicros = 0;
  /** Where the running sweep continues; empty at its start. */
  #sweepFrom: Uint8Array | undefined;
  /** A cut has closed since the running sweep started, so another must follow. */
  #sweepsAgain = false;
  #isDirty = false;
  #onChange: () => void = () => {};

  constructor(group: GroupId) {
    this.#group = group;
  }

  get count(): number {
    return this.#open.length;
  }

  /** The open cuts, oldest first. */
  get all(): readonly Readonly<Cut>[] {
    return this.#open;
  }

  /** Whether no cut is open and no undo row remains. */
  get isClean(): boolean {
    return this.#open.length === 0 && this.#sweepFrom === undefined;
  }

  /** Whether a `close` command at this wall clock has work to do. */
  isCleanupDue(nowMs: number): boolean {
    return this.#sweepFrom !== undefined || this.#open.some(({ expiresMs }) => expiresMs <= nowMs);
  }

  find(name: string): Readonly<Cut> | undefined {
    return this.#open.find((cut) => cut.name === name);
  }

  /** Calls `listener` whenever the table has been written or loaded. */
  onChange(listener: () => void): void {
    this.#onChange = listener;
  }

  /** @returns the clock since which no data has changed. Barriers that overlap share one hold. */
  hold(clockMicros: number): number {
    this.#heldMicros ||= clockMicros;
    this.#changed();
    return this.#heldMicros;
  }

  endHold(): void {
    if (this.#heldMicros === 0) return;
    this.#heldMicros = 0;
    this.#changed();
  }

  isHeldSince(micros: number): boolean {
    return micros !== 0 && this.#heldMicros === micros;
  }

  /** Opens cuts at the hold. */
  open({ cuts, keepBytes }: Release, micros: number, watermarkMs: number, nowMs: number): void {
    for (const { name, ttlMs, label } of cuts)
      this.#open.push({
        name,
        micros,
        watermarkMs,
        keepBytes,
        expiresMs: nowMs + ttlMs,
        savedBytes: 0,
        label,
      });
    this.#newestMicros = micros;
    this.#changed();
  }

  /** @returns false if the cut is not open */
  renew({ name, ttlMs }: CutTtl, nowMs: number): boolean {
    const cut = this.#open.find((open) => open.name === name);
    if (cut === undefined) return false;
    cut.expiresMs = Math.max(cut.expiresMs, nowMs + ttlMs);
    this.#changed();
    return true;
  }

  /** @returns whether any cut matched */
  close(matches: (cut: Readonly<Cut>) => boolean): boolean {
    const closed = this.#open.filter(matches);
    if (closed.length === 0) return false;
    this.#open = this.#open.filter((cut) => !closed.includes(cut));
    // An earlier sweep may have kept a row for a cut that was not charged for it, so every close sweeps.
    this.#requestSweep();
    return true;
  }

  /** Ends the hold and saves the row that is about to change (R55). A cut that exceeds its limit closes. */
  beforeChange(batch: OverlayBatch, keyspace: number, key: Uint8Array): void {
    this.endHold();
    const newestOpen = this.#open.at(-1)?.micros;
    if (newestOpen === undefined) return;
    const saved = saveUndoRow(batch, keyspace, key, { newestOpen, newest: this.#newestMicros });
    if (saved === undefined) return;
    let isOverLimit = false;
    for (const cut of this.#open) {
      if (cut.micros >= saved.sinceMicros) cut.savedBytes += saved.bytes;
      isOverLimit ||= cut.savedBytes > cut.keepBytes;
    }
    this.#isDirty = true;
    if (isOverLimit) this.close((cut) => cut.savedBytes > cut.keepBytes);
  }

  prefetchChange(rows: NeededRows, keyspace: number, key: Uint8Array): void {
    if (this.#open.length > 0) rows.get("meta", savedRow(undoRows.tag, keyspace, key, this.#newestMicros));
  }

  /** The command that sweeps may first close a cut, which starts a sweep. */
  prefetchSweep(rows: NeededRows, shard: KeyRange): void {
    if (!this.isClean) sweepUndoRows(rows, shard, this.#sweepFrom ?? noBytes, []);
  }

  /** Deletes one slice of the undo rows that are no longer needed (R13). */
  sweep(batch: OverlayBatch, shard: KeyRange): void {
    if (this.#sweepFrom === undefined) return;
    const openCuts = this.#open.map(({ micros }) => micros);
    this.#sweepFrom = sweepUndoRows(batch, shard, this.#sweepFrom, openCuts);
    if (this.#sweepFrom === undefined && this.#sweepsAgain) this.#restartSweep();
    this.#changed();
  }

  /** The children of a split keep the cuts, because they take over the undo rows. No shard keeps the hold. */
  split(): RowsCopy {
    this.endHold();
    if (this.#sweepFrom !== undefined) this.#restartSweep();
    const row = this.#encode();
    return (group, tx) => putRow(tx, group, row);
  }

  /** Drops the hold and the cuts, which do not cover the keys that a merge adds (R55). */
  absorb(source: CutTable): void {
    this.endHold();
    if (this.isClean && source.isClean) return;
    this.#open = [];
    this.#restartSweep();
  }

  checkpoint(tx: RowWriter): void {
    if (!this.#isDirty) return;
    this.#isDirty = false;
    putRow(tx, this.#group, this.#encode());
    this.#onChange();
  }

  /** @throws ProtocolError */
  load(engine: Engine): void {
    const f = loadPart(engine, this.#group, stateParts.cuts);
    this.#heldMicros = f?.integer() ?? 0;
    this.#newestMicros = f?.integer() ?? 0;
    this.#sweepFrom = f?.optional((r) => r.bytes().slice());
    this.#sweepsAgain = f?.boolean() ?? false;
    this.#open = f?.list(readCut) ?? [];
    this.#changed();
    this.#isDirty = false;
    this.#onChange();
  }

  #requestSweep(): void {
    if (this.#sweepFrom === undefined) this.#sweepFrom = noBytes;
    else this.#sweepsAgain = this.#sweepFrom.length > 0;
    this.#changed();
  }

  #restartSweep(): void {
    this.#sweepFrom = noBytes;
    this.#sweepsAgain = false;
    this.#changed();
  }

  #changed(): void {
    this.#isDirty = true;
    this.isActive = this.#heldMicros !== 0 || this.#open.length > 0;
  }

  /** Undefined if there is nothing to store. */
  #encode(): Uint8Array | undefined {
    if (!this.isActive && this.isClean) return undefined;
    const cuts = this.#open.map((c) => [
      c.name,
      c.micros,
      c.watermarkMs,
      c.keepBytes,
      c.expiresMs,
      c.savedBytes,
      ...cutLabelFields(c.label),
    ]);
    const newestMicros = cuts.length === 0 ? 0 : this.#newestMicros;
    return encode([
      stateFormat,
      this.#heldMicros,
      newestMicros,
      this.#sweepFrom ?? null,
      this.#sweepsAgain,
      cuts,
    ]);
  }
}

function putRow(tx: RowWriter, group: GroupId, value: Uint8Array | undefined): void {
  const row = stateRow(group, stateParts.cuts);
  if (value === undefined) tx.delete("meta", row);
  else tx.put("meta", row, value);
}

function readCut(value: unknown): Cut {
  const f = new FieldReader(value, "cut");
  const name = f.text();
  const micros = f.integer();
  const watermarkMs = f.integer();
  const keepBytes = f.integer();
  const expiresMs = f.integer();
  const savedBytes = f.integer();
  return { name, micros, watermarkMs, keepBytes, expiresMs, savedBytes, ...readCutLabel(f) };
}
