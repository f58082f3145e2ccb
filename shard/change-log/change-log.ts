import type { GroupId, KeepHistory, KeyRange, ShardDescriptor } from "#proto";
import { invariant } from "#runtime";
import type { Engine, OverlayBatch } from "#storage";
import { changeRows, type LoggedChange, type LoggedCommit } from "../store/change-log.ts";
import type { RowWriter } from "../store/state-rows.ts";
import { AdoptedLogs } from "./adopted-logs.ts";
import { Chunks } from "./chunks.ts";
import { type Purged, PurgeLog } from "./purges.ts";
import {
  childRetention,
  extended,
  loadRetention,
  mergedRetention,
  putRetention,
  type Retention,
  withRange,
} from "./retention.ts";

/**
 * A shard's change log, for watchers. It is written only while the shard is watched (ADR 10); otherwise
 * recording a change costs one flag test.
 */
export class ChangeLog {
  readonly #group: GroupId;
  readonly #engine: Engine;
  readonly chunks: Chunks;
  readonly purges: PurgeLog;
  readonly adopted: AdoptedLogs;
  #retention: Retention | undefined;
  #isRecording = false;
  #pending: LoggedChange[] = [];
  #hasUpdates = false;

  constructor(group: GroupId, engine: Engine) {
    this.#group = group;
    this.#engine = engine;
    this.chunks = new Chunks(changeRows(group), engine);
    this.purges = new PurgeLog(group, engine);
    this.adopted = new AdoptedLogs(group, engine);
  }

  /** The replicated retention state, which may have lapsed. */
  get retention(): Retention | undefined {
    return this.#retention;
  }

  /** Whether retention has lapsed while chunks remain, in this shard's log or an adopted one. */
  hasLapsedChunks(nowMicros: number): boolean {
    if (this.adopted.expired(nowMicros) !== undefined) return true;
    const isEmpty = this.chunks.isEmpty && this.purges.chunks.isEmpty;
    return this.#retention !== undefined && nowMicros > this.#retention.untilMicros && !isEmpty;
  }

  /** Whether changes need their commit. This is replicated state, so it may affect the clock (R38). */
  isTimedAt(clockMicros: number): boolean {
    return this.#retention?.timedFrom !== undefined && clockMicros <= this.#retention.untilMicros;
  }

  /** Records a put. `row` and `value` are the key and value of the stored row. */
  put(row: Uint8Array, value: Uint8Array, commit?: LoggedCommit): void {
    if (this.#isRecording) this.#pending.push({ kind: "put", row, value, commit });
  }

  /** Records a new lifetime of an unchanged value, at position `revision`. Only for a timed log. */
  touch(row: Uint8Array, value: Uint8Array, revision: number, commit: LoggedCommit): void {
    this.#pending.push({ kind: "touch", row, value, revision, commit });
  }

  /** Records the removal of an existing key. */
  recordRemoval(kind: "delete" | "expire", row: Uint8Array, revision: number, commit?: LoggedCommit): void {
    if (this.#isRecording) this.#pending.push({ kind, row, revision, commit });
  }

  /** Hides purged values from the readers of this log, and of the logs that it has adopted (R120). */
  recordPurge(purged: Purged, clockMicros: number, tx: OverlayBatch): void {
    const own = { retention: this.#retentionAt(clockMicros), purges: this.purges };
    for (const { retention, purges } of [own, ...this.adopted.all]) {
      const [first] = retention?.spans ?? [];
      if (first !== undefined) purges.add(purged, clockMicros, first.from, tx);
    }
  }

  // Replicated state

  /** Starts or extends retention. */
  keep(limits: KeepHistory, range: KeyRange, clockMicros: number, tx: RowWriter): void {
    const before = this.#retentionAt(clockMicros);
    if (before === undefined) this.#pending = [];
    this.#setRetention(extended(before, limits, range, clockMicros), tx);
  }

  /**
   * Ends the ordered feeds that have not passed `clockMicros`: they would deliver a part of a transaction.
   */
  raiseTimedStart(clockMicros: number, tx: RowWriter): void {
    const retention = this.#retentionAt(clockMicros);
    if (retention?.timedFrom !== undefined) this.#setRetention({ ...retention, timedFrom: clockMicros }, tx);
  }

  /**
   * Narrows the history to `parent`.
   * @returns a function that writes a child's initial retention state
   */
  split(
    parent: KeyRange,
    clockMicros: number,
    tx: RowWriter,
  ): (child: ShardDescriptor, tx: RowWriter) => void {
    const retention = this.#retentionAt(clockMicros);
    if (retention === undefined) return () => {};
    this.#setRetention(withRange(retention, parent, clockMicros), tx);
    return (child, rows) =>
      putRetention(rows, child.id, childRetention(retention, this.#group, child, clockMicros));
  }

  /** Merges `source`, whose last change is at or before `last`, and adopts its log. */
  merge(
    source: ChangeLog,
    last: number,
    ranges: { readonly source: KeyRange; readonly merged: KeyRange },
    clockMicros: number,
    tx: OverlayBatch,
  ): void {
    invariant(last <= clockMicros, "a merge follows every change of its source (R25)");
    source.checkpoint(last, tx);
    const before = this.#retentionAt(clockMicros);
    const other = { group: source.#group, retention: source.#retentionAt(last), last };
    const retention = mergedRetention(before, other, ranges.merged, clockMicros);
    if (before === undefined) this.#pending = [];
    if (retention !== undefined) this.#setRetention(retention, tx);
    const log = retention && {
      group: source.#group,
      into: this.#group,
      at: clockMicros,
      start: ranges.source.start,
      end: ranges.source.end,
      untilMicros: clockMicros + retention.keepMicros,
      retention: other.retention,
      chunks: source.chunks,
      purges: source.purges,
    };
    this.adopted.adopt(source.adopted, log, tx);
  }

  #retentionAt(clockMicros: number): Retention | undefined {
    return this.#retention && clockMicros <= this.#retention.untilMicros ? this.#retention : undefined;
  }

  #setRetention(retention: Retention, tx: RowWriter): void {
    putRetention(tx, this.#group, retention);
    this.#retention = retention;
    this.#isRecording = true;
    this.#hasUpdates = true;
  }

  // Local state

  checkpoint(clockMicros: number, tx: OverlayBatch): void {
    this.adopted.trim(clockMicros, tx);
    if (this.#retention === undefined) return;
    const retention = this.#retentionAt(clockMicros);
    if (retention === undefined) {
      this.#isRecording = false;
      this.#pending = [];
      this.chunks.clear(tx);
      this.purges.chunks.clear(tx);
      return;
    }
    // Any entry can raise the resolved time.
    if (retention.timedFrom !== undefined) this.#hasUpdates = true;
    if (this.#pending.length > 0) {
      const [first] = retention.spans;
      invariant(first !== undefined, "a retained history has a starting revision");
      this.chunks.add(this.#pending, first.from, tx);
      this.#pending = [];
      this.#hasUpdates = true;
    }
    const oldest = clockMicros - retention.keepMicros;
    this.chunks.trim(oldest, retention.keepBytes, tx);
    this.purges.trim(oldest, tx);
  }

  /** Wakes watchers although no key has changed. */
  wakeWatchers(): void {
    this.#hasUpdates = true;
  }

  /** Whether watchers have something new since the last call. */
  takeUpdates(): boolean {
    const had = this.#hasUpdates;
    this.#hasUpdates = false;
    return had;
  }

  /** @throws ProtocolError */
  load(clockMicros: number): void {
    this.#retention = loadRetention(this.#engine, this.#group);
    this.#pending = [];
    this.#isRecording = this.#retentionAt(clockMicros) !== undefined;
    this.#hasUpdates = true;
    if (this.#retention !== undefined) {
      this.chunks.load();
      this.purges.chunks.load();
    }
    this.adopted.load();
  }
}
