import { commandTag, type GroupId, internalTagMin, placementGroup } from "#proto";
import type { Entry } from "#raft/core";
import type { StateMachine, TakeOver } from "#raft/host";
import { decodeEntry, encodeEntry, routerSessionsRange, ShardStateMachine } from "#shard";
import type { OverlayBatch, Range } from "#storage";
import { MachineWrapper } from "../probes/machine-wrapper.ts";
import { withClockJumps, withLateDuplicates, withSessionOnlyInSnapshot } from "./biased-plans.ts";
import { CommandRewriter, underAnotherSession } from "./command-rewriter.ts";
import type { Mutant } from "./mutant.ts";

/** Omits router sessions from snapshots. They are the last rows under the shard's own id. */
class OmitsSessions extends MachineWrapper {
  readonly #attempts: Range;

  constructor(inner: StateMachine, group: GroupId) {
    super(inner);
    this.#attempts = routerSessionsRange(group);
  }

  override snapshotRanges(): readonly Range[] {
    const { family, start } = this.#attempts;
    return super
      .snapshotRanges()
      .map((range) => (range.family === family && isInside(start, range) ? { ...range, end: start } : range));
  }
}

function isInside(row: Uint8Array, { start, end }: Range): boolean {
  return Buffer.compare(start, row) <= 0 && (end === undefined || Buffer.compare(row, end) < 0);
}

/** Forgets completed attempts together with the low watermark that represents them. */
function ignoresWatermarks(machine: StateMachine): StateMachine {
  if (!(machine instanceof ShardStateMachine)) return machine;
  const { routerSessions } = machine;
  const find = routerSessions.find.bind(routerSessions);
  routerSessions.find = (...what) => {
    const known = find(...what);
    return known?.kind === "answered" ? undefined : known;
  };
  return machine;
}

/** Uses the highest timestamp of any applied entry as its clock. */
class MergesTimestamps extends MachineWrapper {
  #highestMicros = 0;

  override apply(entry: Entry, tx: OverlayBatch, takeOver: TakeOver): readonly unknown[] {
    this.#highestMicros = Math.max(this.#highestMicros, decodeEntry(entry.data).stampMicros);
    return super.apply(entry, tx, takeOver);
  }

  override encodeEntry(commands: readonly Uint8Array[]): Uint8Array {
    const entry = decodeEntry(super.encodeEntry(commands));
    return encodeEntry({ ...entry, stampMicros: Math.max(entry.stampMicros, this.#highestMicros + 1) });
  }
}

export const stateMutants: readonly Mutant[] = [
  {
    name: "dedup-not-in-the-snapshot",
    about: "R23: a snapshot omits the deduplication sessions",
    plan: withSessionOnlyInSnapshot,
    machine: (machine, group) => (group === placementGroup ? machine : new OmitsSessions(machine, group)),
  },
  {
    name: "dedup-ignored",
    about: "R22: a router's retry is applied as a new write",
    plan: withLateDuplicates,
    machine: (machine, group, { random }) => {
      if (group === placementGroup) return machine;
      return new CommandRewriter(machine, (command) =>
        commandTag(command) >= internalTagMin ? command : underAnotherSession(command, random.hex(8)),
      );
    },
  },
  {
    name: "late-copy-taken-for-news",
    about: "R23: a late duplicate is applied after the caller has received the outcome",
    plan: withLateDuplicates,
    machine: ignoresWatermarks,
  },
  {
    name: "stamp-merged-from-a-far-clock",
    about: "R25: a leader's timestamps continue from the highest one seen, not from its own clock",
    plan: withClockJumps,
    machine: (machine, group) => (group === placementGroup ? machine : new MergesTimestamps(machine)),
  },
];
