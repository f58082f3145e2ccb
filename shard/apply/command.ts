import type { GroupId, ReplicaId, ShardDescriptor, WriteResponse } from "#proto";
import type { Entry } from "#raft/core";
import type { ChildInit, TakeOver } from "#raft/host";
import type { OverlayBatch } from "#storage";
import type { ShardState } from "./shard-state.ts";

/** What becomes of one command, beside what it does to the shard. */
export interface LogCommand<Content = unknown> {
  /** What its bytes begin with (`commandTag`). For ever: a new form or meaning is a new tag. */
  readonly tag: number;
  readonly name: string;
  /**
   * The cluster version from which on it may be proposed: below it some node may not know it, and would have to
   * stop at it (R11).
   */
  readonly since: number;
  /** Where that depends on what it holds: of this one. @throws ProtocolError */
  sinceOf?(bytes: Uint8Array): number;
  /** @throws ProtocolError */
  read(bytes: Uint8Array): Content;
  /** Must not throw, whatever a user has put into it (R12), and decide by shard, content and entry alone (R38). */
  apply(shard: ShardState, content: Content, at: Applying): CommandResult;
}

/** The entry being applied, and what the node lends to it. */
export interface Applying {
  readonly entry: Entry;
  /** The leader's wall clock at the entry's joining, µs. */
  readonly stampMicros: number;
  readonly tx: OverlayBatch;
  /** This replica's own id: it says which replica of a child is this node's. */
  readonly replica: ReplicaId;
  /** For merges; given by hosts. */
  readonly takeOver: TakeOver | undefined;
  /** Another shard's state here: what a merge takes over. */
  readonly sibling: (group: GroupId) => ShardState | undefined;
  /** Takes the children of a split, for the host. */
  readonly childInits: ChildInit[];
}

/** What `apply` answers for one command. */
export type CommandResult = WriteResponse | FloorResult | ExpireApplied | SplitApplied | MergeApplied;

/** What a floor entry answers: where the clock stands now. */
export interface FloorResult {
  readonly clockMicros: number;
  readonly result?: undefined;
}

/** What an expiry answers. */
export interface ExpireApplied extends FloorResult {
  /** Keys that have gone. */
  readonly expired: number;
}

/** What a split's entry answers. */
export interface SplitApplied extends FloorResult {
  readonly split: SplitResult;
}

/** What became of a split: who holds the keys now, the parent first; or why nothing has changed. */
export type SplitResult =
  | { readonly kind: "split"; readonly shards: readonly ShardDescriptor[] }
  | { readonly kind: "void"; readonly reason: string; readonly current: ShardDescriptor };

/** What a merge's step answers. */
export interface MergeApplied extends FloorResult {
  readonly merge: MergeResult;
}

/** What became of a merge's step: `done` it has changed the shard as said, `void` it has changed nothing. */
export type MergeResult =
  | { readonly kind: "done"; readonly shard: ShardDescriptor }
  | { readonly kind: "void"; readonly reason: string };
