import {
  type Extent,
  encode,
  extentOf,
  type GroupId,
  type HistoryLimits,
  historyLimitsFields,
  readHistoryLimits,
  slotBytes,
} from "#proto";
import type { Engine, OverlayBatch } from "#storage";
import {
  loadPart,
  type RowsCopy,
  type RowWriter,
  stateFormat,
  stateParts,
  stateRow,
} from "../store/state-rows.ts";
import { saveVersion, type VersionKind } from "../store/versions.ts";
import type { Commit } from "../store/write-set.ts";

/** The replicated state of a shard's key history: its limits, and the time from which it is complete. */
export class VersionTable {
  /** Whether every change must be passed to `save`. A write tests nothing else. */
  isActive = false;
  readonly #group: GroupId;
  #limits: HistoryLimits | undefined;
  #sinceMicros = 0;

  constructor(group: GroupId) {
    this.#group = group;
  }

  /** Undefined if history was never switched on. */
  get limits(): HistoryLimits | undefined {
    return this.#limits;
  }

  /** While `isActive`, every change with a later commit time has a version. */
  get sinceMicros(): number {
    return this.#sinceMicros;
  }

  setLimits(limits: HistoryLimits, clockMicros: number, tx: RowWriter): void {
    if (limits.serial < (this.#limits?.serial ?? 0)) return;
    if (!this.isActive) this.#sinceMicros = clockMicros;
    this.#limits = limits;
    this.#changed(tx);
  }

  /** Gives up the times before `micros`. */
  raiseStart(micros: number, tx: RowWriter): void {
    if (!this.isActive || micros <= this.#sinceMicros) return;
    this.#sinceMicros = micros;
    this.#changed(tx);
  }

  /** The extent of a commit that writes these encoded keys, and no others. */
  extentOf(keys: readonly Uint8Array[]): Extent {
    return extentOf(keys, this.#limits?.partition === "hash" ? slotBytes : 0);
  }

  /** Saves the row that a change is about to replace. */
  save(
    batch: OverlayBatch,
    keyspace: number,
    { key, revision }: { readonly key: Uint8Array; readonly revision: number },
    kind: VersionKind,
    { micros, by, action, extent }: Commit,
  ): void {
    saveVersion(batch, keyspace, key, micros, { kind, extent, revision, by, action });
  }

  /** The children of a split take over version rows, and so the window. */
  split(): RowsCopy {
    const row = this.#encode();
    return (group, tx) => putRow(tx, group, row);
  }

  /** The merged shard has the newer limits, and the times for which both have all versions. */
  absorb(source: VersionTable, clockMicros: number, tx: RowWriter): void {
    const [own, other] = [this.#limits, source.#limits];
    if (own === undefined && other === undefined) return;
    const areBothActive = this.isActive && source.isActive;
    this.#sinceMicros = areBothActive ? Math.max(this.#sinceMicros, source.#sinceMicros) : clockMicros;
    if ((other?.serial ?? -1) > (own?.serial ?? -1)) this.#limits = other;
    this.#changed(tx);
  }

  /** @throws ProtocolError */
  load(engine: Engine): void {
    const f = loadPart(engine, this.#group, stateParts.versions);
    this.#limits = f && readHistoryLimits(f);
    this.#sinceMicros = f?.integer() ?? 0;
    this.isActive = (this.#limits?.keepMs ?? 0) > 0;
  }

  #changed(tx: RowWriter): void {
    this.isActive = (this.#limits?.keepMs ?? 0) > 0;
    putRow(tx, this.#group, this.#encode());
  }

  #encode(): Uint8Array | undefined {
    return this.#limits && encode([stateFormat, ...historyLimitsFields(this.#limits), this.#sinceMicros]);
  }
}

function putRow(tx: RowWriter, group: GroupId, value: Uint8Array | undefined): void {
  if (value !== undefined) tx.put("meta", stateRow(group, stateParts.versions), value);
}
