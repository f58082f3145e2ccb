import { type GroupId, placementGroup } from "#proto";
import type { Entry } from "#raft/core";
import type { ChildInit, StateMachine, TakeOver } from "#raft/host";
import { decodeEntry } from "#shard";
import type { Engine, OverlayBatch, Range } from "#storage";
import { fingerprint } from "../checker/fingerprint.ts";
import { checkTimestamp } from "../checker/invariants/leader-timestamps.ts";
import { RecordedBatch } from "./engine-probe.ts";
import { MachineWrapper } from "./machine-wrapper.ts";
import type { Monitor } from "./monitor.ts";

/**
 * Compares the rows that each entry changes across replicas, and each entry's timestamp with the node's own
 * clock.
 */
export class MachineProbe extends MachineWrapper {
  readonly #group: GroupId;
  readonly #name: string;
  readonly #monitor: Monitor;
  readonly #wallMicros: () => number;
  #lastApplied: Entry | undefined;

  constructor(inner: StateMachine, group: GroupId, name: string, monitor: Monitor, wallMicros: () => number) {
    super(inner);
    this.#group = group;
    this.#name = name;
    this.#monitor = monitor;
    this.#wallMicros = wallMicros;
  }

  override apply(entry: Entry, tx: OverlayBatch, takeOver: TakeOver): readonly unknown[] {
    this.#lastApplied = entry;
    const { batch } = tx;
    const before = batch.size;
    // Exclude the writes that catch up a merged group, because its lag differs from node to node.
    let foreign = { from: 0, to: 0 };
    const results = super.apply(entry, tx, (...takenOver) => {
      const from = batch.size;
      takeOver(...takenOver);
      foreign = { from, to: batch.size };
    });
    if (batch instanceof RecordedBatch) {
      // The order of distinct rows means nothing, and differs after a reload. Of one row, the last value
      // counts.
      const rows = new Map<number, number>();
      for (let i = before; i < batch.size; i++) {
        if (i >= foreign.from && i < foreign.to) continue;
        const row = fingerprint(batch.keys[i] ?? none, batch.families[i]?.length ?? 0);
        rows.set(row, fingerprint(batch.values[i] ?? none, row));
      }
      let hash = batch.size - before - (foreign.to - foreign.from);
      for (const value of rows.values()) hash = (hash + value) | 0;
      this.#monitor.check(() => this.#monitor.agreement.changed(this.#group, entry.index, hash, this.#name));
    }
    return results;
  }

  override encodeEntry(commands: readonly Uint8Array[]): Uint8Array {
    const entry = super.encodeEntry(commands);
    if (this.#group === placementGroup) return entry;
    const { stampMicros } = decodeEntry(entry);
    this.#monitor.check(() => checkTimestamp(this.#group, this.#name, stampMicros, this.#wallMicros()));
    return entry;
  }

  override takeChildren(): readonly ChildInit[] {
    const children = super.takeChildren();
    for (const { group, replica, index } of children) {
      if (replica === undefined) continue;
      this.#monitor.check(() => this.#monitor.durability.childCreated(group, replica, index));
    }
    if (children.length > 0 && this.#lastApplied !== undefined) {
      const { index, term } = this.#lastApplied;
      this.#monitor.splits.applied(this.#group, {
        index,
        term,
        children: children.map(({ group }) => group),
      });
    }
    return children;
  }
}

const none = new Uint8Array(0);

/** Hashes the rows in `ranges`, to compare the state of two replicas. */
export function hashOfRows(engine: Engine, ranges: readonly Range[]): string {
  let a = 0x811c9dc5;
  let b = 0x01000193;
  for (const range of ranges) {
    const { rows } = engine.scan(range, { limit: Number.MAX_SAFE_INTEGER });
    for (const bytes of rows) {
      a = fingerprint(bytes, a);
      b = Math.imul(b ^ a, 0x85ebca6b) ^ (b >>> 13);
    }
  }
  return `${(a >>> 0).toString(16)}-${(b >>> 0).toString(16)}`;
}
