import { decodeValueRow, encodedKeyOf, metaTags, unescapeKey, type WriteResponse } from "#proto";
import type { Entry } from "#raft/core";
import type { StateMachine, TakeOver } from "#raft/host";
import { decodeEntry, decodeVersion, type ShardStateMachine } from "#shard";
import type { OverlayBatch } from "#storage";
import { rowOf } from "../checker/past/ledger.ts";
import type { Recorder, RowWrite } from "../checker/past/recorder.ts";
import { MachineWrapper } from "./machine-wrapper.ts";
import type { Monitor } from "./monitor.ts";

/**
 * In a run with a ledger, reports the user rows that each command writes when the first replica applies it.
 */
export class LedgerProbe extends MachineWrapper {
  readonly #shard: ShardStateMachine;
  readonly #monitor: Monitor;

  /** @param shard - the state machine inside `inner` */
  constructor(inner: StateMachine, shard: ShardStateMachine, monitor: Monitor) {
    super(inner);
    this.#shard = shard;
    this.#monitor = monitor;
  }

  override apply(entry: Entry, tx: OverlayBatch, takeOver: TakeOver): readonly unknown[] {
    const [shard, { recorder }] = [this.#shard, this.#monitor];
    if (
      recorder === undefined ||
      entry.data.length === 0 ||
      this.#monitor.isApplied(shard.group, entry.index)
    )
      return super.apply(entry, tx, takeOver);
    const before = { micros: shard.clockMicros, version: shard.currentDescriptor.epoch.version };
    const writes: RowWrite[] = [];
    const note = (row: Uint8Array, value?: Uint8Array): void => {
      const { clockMicros, watermarkMs } = shard;
      const after = value && rowOf(decodeValueRow(value));
      writes.push({ key: encodedKeyOf(row), after, clockMicros, watermarkMs });
    };
    const { put, delete: remove } = tx;
    tx.put = (family, row, value) => {
      if (family === "data") note(row, value);
      const key = family === "meta" ? absentKeyOf(row, value) : undefined;
      if (key !== undefined)
        writes.push({ key, after: undefined, clockMicros: shard.clockMicros, watermarkMs: 0 });
      put.call(tx, family, row, value);
    };
    tx.delete = (family, row) => {
      if (family === "data") note(row);
      remove.call(tx, family, row);
    };
    const results = super.apply(entry, tx, (...takenOver) => {
      // The source of a merge catches up on entries that another replica has applied first.
      const { length } = writes;
      takeOver(...takenOver);
      writes.length = length;
    });
    Object.assign(tx, { put, delete: remove });
    this.#monitor.check(() => this.#report(recorder, entry, before, writes, results as WriteResponse[]));
    return results;
  }

  /** Every command advances the clock, so the clock at a write tells its command. */
  #report(
    recorder: Recorder,
    entry: Entry,
    before: { readonly micros: number; readonly version: number },
    writes: readonly RowWrite[],
    results: readonly Partial<WriteResponse>[],
  ): void {
    const { group, currentDescriptor, clockMicros, frozen } = this.#shard;
    const isSteady = frozen === undefined && currentDescriptor.epoch.version === before.version;
    const { stampMicros, commands, separatesWrites } = decodeEntry(entry.data);
    recorder.ledger.clockMicros = Math.max(recorder.ledger.clockMicros, clockMicros);
    for (const [i, command] of commands.entries()) {
      const fromMicros = results[i - 1]?.clockMicros ?? before.micros;
      const { clockMicros: toMicros = fromMicros, result } = results[i] ?? {};
      recorder.applied({
        id: `command ${group}/${entry.index}/${i}`,
        keyspace: currentDescriptor.keyspace,
        shard: isSteady ? currentDescriptor : undefined,
        micros: Math.max(stampMicros, fromMicros + 1),
        command,
        separatesWrites,
        result,
        writes: writes.filter((write) => fromMicros < write.clockMicros && write.clockMicros <= toMicros),
      });
    }
  }
}

/**
 * The key of a version row that records the delete of an absent key (R78). Such a delete writes no user row,
 * so it is the only change that the ledger takes from key history.
 */
function absentKeyOf(row: Uint8Array, value: Uint8Array): Uint8Array | undefined {
  if (row[0] !== metaTags.shardVersions) return undefined;
  const { kind, previous } = decodeVersion(value);
  return kind === "delete" && previous === undefined ? unescapeKey(row.subarray(5))?.key : undefined;
}
