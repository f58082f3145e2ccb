import {
  commandKey,
  commandKeyspace,
  commandTag,
  commandTxn,
  dataKey,
  decodeCommitResponse,
  decodeCommitStep,
  decodeSettle,
  type GroupId,
  noBytes,
  operationTags,
  settleTag,
  type WriteResponse,
} from "#proto";
import type { Entry } from "#raft/core";
import type { StateMachine, TakeOver } from "#raft/host";
import { decodeEntry, type ShardStateMachine } from "#shard";
import type { OverlayBatch } from "#storage";
import { checkKeysStay, checkLockedRows } from "../checker/invariants/locked-rows.ts";
import { checkOwnKeys } from "../checker/invariants/own-keys.ts";
import { RecordedBatch } from "./engine-probe.ts";
import { MachineWrapper } from "./machine-wrapper.ts";
import type { Monitor } from "./monitor.ts";

/** Checks the keys that an entry changes, and reports its commit steps, when the first replica applies it. */
export class CommitProbe extends MachineWrapper {
  readonly #shard: ShardStateMachine;
  readonly #group: GroupId;
  readonly #monitor: Monitor;

  /** @param shard - the state machine inside `inner` */
  constructor(inner: StateMachine, shard: ShardStateMachine, group: GroupId, monitor: Monitor) {
    super(inner);
    this.#shard = shard;
    this.#group = group;
    this.#monitor = monitor;
  }

  override apply(entry: Entry, tx: OverlayBatch, takeOver: TakeOver): readonly unknown[] {
    const [held, from] = [[...this.#shard.transactions.locks.holders], tx.batch.size];
    const { version } = this.#shard.currentDescriptor.epoch;
    const results = super.apply(entry, tx, takeOver);
    if (entry.data.length === 0 || !this.#monitor.isFirstApply(this.#group, entry.index)) return results;
    this.#monitor.check(() => {
      const stillHeld = held.filter((part) => this.#shard.transactions.locks.holders.has(part));
      const changed = this.#changedKeys(tx, from);
      const { currentDescriptor } = this.#shard;
      // An entry that splits or merges the shard has commands for both ranges.
      if (currentDescriptor.epoch.version === version) checkOwnKeys(changed, currentDescriptor);
      for (const { prepare } of stillHeld) checkLockedRows(changed, prepare);
      for (const { prepare } of stillHeld)
        checkKeysStay(currentDescriptor, this.#shard.frozen !== undefined, prepare);
      for (const [i, command] of decodeEntry(entry.data).commands.entries()) {
        if (commandTag(command) === operationTags.step)
          this.#observeStep(command, results[i] as WriteResponse);
        if (commandTag(command) === settleTag) this.#observeSettle(command);
      }
    });
    return results;
  }

  /**
   * Leaves out deletions under an expiry watermark, because those may remove rows that were hidden already
   * (R26).
   */
  #changedKeys({ batch }: OverlayBatch, from: number): Uint8Array[] {
    if (!(batch instanceof RecordedBatch)) return [];
    const { watermarkMs, currentDescriptor } = this.#shard;
    const prefixBytes = dataKey(currentDescriptor.keyspace, noBytes).length;
    const isChange = (i: number): boolean =>
      batch.families[i] === "data" && (batch.values[i] !== undefined || watermarkMs === 0);
    return batch.keys
      .slice(from)
      .flatMap((row, i) => (isChange(from + i) ? [row.subarray(prefixBytes)] : []));
  }

  #observeStep(command: Uint8Array, { result }: WriteResponse): void {
    if (result.kind !== "evaluated") return;
    const { commits } = this.#monitor;
    const step = decodeCommitStep(commandTxn(command));
    const part = { keyspace: commandKeyspace(command), key: commandKey(command) };
    if (step.kind === "prepare" && this.#shard.transactions.part(step.txnId, part.key) !== undefined)
      commits.prepared(step.txnId, part);
    if (step.kind === "finish") commits.finished(step.txnId, part, step.verdict, "router");
    if (step.kind !== "decide") return;
    const response = decodeCommitResponse(result.response);
    if (response.kind === "stale_ticket") commits.count("decides with a stale ticket");
    if (response.kind === "decided" && response.verdict !== "abort")
      commits.committed(response.txnId, response.verdict, response.parts);
  }

  #observeSettle(command: Uint8Array): void {
    const settle = decodeSettle(command);
    if (settle.kind !== "finish") return;
    const part = { keyspace: this.#shard.currentDescriptor.keyspace, key: settle.key };
    this.#monitor.commits.finished(settle.txnId, part, settle.verdict, "leader");
  }
}
