import type { CutCommand, ShardDescriptor } from "#proto";
import type { ApplyContext, ClockResult } from "./command.ts";
import type { ShardState } from "./shard-state.ts";

export interface CutApplied extends ClockResult {
  /** The keys that the command covered. */
  readonly shard: ShardDescriptor;
  /** Undefined if the shard is frozen, so that the command had no effect. */
  readonly cut: CutOutcome | undefined;
}

export type CutOutcome =
  | { readonly kind: "held"; readonly heldMicros: number; readonly open: number }
  | { readonly kind: "done" }
  | { readonly kind: "void"; readonly reason: string };

const done: CutOutcome = { kind: "done" };
const locked: CutOutcome = { kind: "void", reason: "a transaction holds a lock" };
const notOpen: CutOutcome = { kind: "void", reason: "the snapshot is not open" };

/** Applies one step in the life of a snapshot. */
export function applyCut(shard: ShardState, command: CutCommand, at: ApplyContext): CutApplied {
  const cut = shard.frozen === undefined ? applyStep(shard, command, at) : undefined;
  return { clockMicros: shard.clockMicros, shard: shard.currentDescriptor, cut };
}

function applyStep(shard: ShardState, command: CutCommand, { tx, stampMicros }: ApplyContext): CutOutcome {
  const { cuts } = shard;
  const nowMs = Math.floor(stampMicros / 1000);
  cuts.close(({ expiresMs }) => expiresMs <= nowMs);
  switch (command.kind) {
    case "hold":
      if (hasExclusiveLock(shard)) return locked;
      return { kind: "held", heldMicros: cuts.hold(shard.clockMicros), open: cuts.count };
    case "release":
      return release(shard, command, nowMs);
    case "renew":
      return cuts.renew(command, nowMs) ? done : notOpen;
    default: {
      const wasOpen = cuts.close(({ name }) => command.names.includes(name));
      cuts.sweep(tx, shard.currentDescriptor);
      return wasOpen ? done : notOpen;
    }
  }
}

/** Such a transaction may be decided, so that its home's cut would have it and this one not (R54). */
function hasExclusiveLock({ transactions, watermarkMs }: ShardState): boolean {
  return transactions.locks.hasExclusive(watermarkMs);
}

/**
 * The router sends a release only after every shard is held. If no shard has changed between its hold and its
 * release, all cuts show the same instant (R54).
 */
function release(
  shard: ShardState,
  command: Extract<CutCommand, { kind: "release" }>,
  nowMs: number,
): CutOutcome {
  const { cuts } = shard;
  const { heldMicros, openMax } = command;
  // A retry: the first release opened all of its cuts.
  if (command.cuts.some(({ name }) => cuts.find(name) !== undefined)) return done;
  if (!cuts.isHeldSince(heldMicros)) return { kind: "void", reason: "the shard changed while it was held" };
  if (hasExclusiveLock(shard)) return locked;
  if (cuts.count + command.cuts.length > openMax)
    return { kind: "void", reason: "too many snapshots are open" };
  cuts.open(command, heldMicros, shard.watermarkMs, nowMs);
  return done;
}
