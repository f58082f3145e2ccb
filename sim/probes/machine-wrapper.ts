import type { ConfChange, ConfState, Entry } from "#raft/core";
import type { ChildInit, GroupView, StateMachine, TakeOver } from "#raft/host";
import type { OverlayBatch, Range } from "#storage";

/** Delegates every call to another state machine. Probes and mutants override what they need. */
export class MachineWrapper implements StateMachine {
  protected readonly inner: StateMachine;

  constructor(inner: StateMachine) {
    this.inner = inner;
  }

  encodeEntry(commands: readonly Uint8Array[]): Uint8Array {
    return this.inner.encodeEntry(commands);
  }

  apply(entry: Entry, tx: OverlayBatch, takeOver: TakeOver): readonly unknown[] {
    return this.inner.apply(entry, tx, takeOver);
  }

  prefetch(entry: Entry, tx: OverlayBatch): void {
    this.inner.prefetch?.(entry, tx);
  }

  writtenKeys(entry: Entry): readonly Uint8Array[] | undefined {
    return this.inner.writtenKeys?.(entry);
  }

  checkpoint(tx: OverlayBatch): void {
    this.inner.checkpoint?.(tx);
  }

  takenOver(): readonly number[] {
    return this.inner.takenOver?.() ?? [];
  }

  takeChildren(): readonly ChildInit[] {
    return this.inner.takeChildren?.() ?? [];
  }

  applyConfChange(entry: Entry, change: ConfChange, conf: ConfState, tx: OverlayBatch): boolean {
    return this.inner.applyConfChange(entry, change, conf, tx);
  }

  snapshotRanges(): readonly Range[] {
    return this.inner.snapshotRanges();
  }

  load(): void {
    this.inner.load();
  }

  nodeOf(replica: number): number | undefined {
    return this.inner.nodeOf(replica);
  }

  leadershipChanged(view: GroupView): void {
    this.inner.leadershipChanged(view);
  }

  closed(): void {
    this.inner.closed();
  }
}
