import type { GroupId, ReplicaId, ShardDescriptor, WriteResponse } from "#proto";
import type { Entry } from "#raft/core";
import type { ChildInit, ScrubMark, TakeOver } from "#raft/host";
import type { OverlayBatch } from "#storage";
import type { NeededRows } from "../store/needed-rows.ts";
import type { ShardState } from "./shard-state.ts";

/** How one kind of log command is decoded and applied. */
export interface LogCommand<Content = unknown> {
  /** The leading tag (`commandTag`). Tags are permanent: a new format or meaning needs a new one. */
  readonly tag: number;
  /** @throws ProtocolError */
  read(bytes: Uint8Array): Content;
  /** Reads the rows that `apply` would read, and changes nothing (R101). */
  prefetch?(shard: ShardState, content: Content, rows: NeededRows): void;
  /** The keys that the command writes. Defined only if it cannot affect a read of any other key (R101). */
  writtenKeys?(content: Content): readonly Uint8Array[];
  /** Must not throw for any user input (R12), and must depend only on the shard, content and entry (R38). */
  apply(shard: ShardState, content: Content, at: ApplyContext): CommandResult;
}

/** The entry being applied, and the node's facilities for applying it. */
export interface ApplyContext {
  readonly entry: Entry;
  /** The leader's wall clock when it built the entry, in µs. */
  readonly stampMicros: number;
  readonly tx: OverlayBatch;
  /** This replica's id. It determines which replica of a split's child belongs to this node. */
  readonly replica: ReplicaId;
  /** The host's callback that ends the source replica of a merge. */
  readonly takeOver: TakeOver | undefined;
  /** Returns the state of another shard on this node, for a merge. */
  readonly sibling: (group: GroupId) => ShardState | undefined;
  readonly onScrubMark: ((mark: ScrubMark) => void) | undefined;
  /** Collects the children of a split for the host. */
  readonly childInits: ChildInit[];
}

/** The result of applying one command. */
export type CommandResult =
  WriteResponse | ClockResult | ExpireApplied | PurgeApplied | SplitApplied | MergeApplied;

/** The shard's clock after an internal command. */
export interface ClockResult {
  readonly clockMicros: number;
  readonly result?: undefined;
}

export interface ExpireApplied extends ClockResult {
  /** Number of deleted keys. */
  readonly expired: number;
}

export interface PurgeApplied extends ClockResult {
  /** Undefined if the command was void. `rest` is the encoded key at which the purge continues, if any. */
  readonly purged: { readonly rest: Uint8Array | undefined } | undefined;
}

export interface SplitApplied extends ClockResult {
  readonly split: SplitResult;
}

/** The shards that hold the keys after a split, parent first, or the reason why the split had no effect. */
export type SplitResult =
  | { readonly kind: "split"; readonly shards: readonly ShardDescriptor[] }
  | { readonly kind: "void"; readonly reason: string; readonly current: ShardDescriptor };

export interface MergeApplied extends ClockResult {
  readonly merge: MergeResult;
}

/** The result of a merge step. A `void` step has changed nothing. */
export type MergeResult =
  | { readonly kind: "done"; readonly shard: ShardDescriptor }
  | { readonly kind: "void"; readonly reason: string };
