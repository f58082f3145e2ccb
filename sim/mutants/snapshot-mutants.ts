import { commandTag, expireTag } from "#proto";
import { decodeEntry, type ShardStateMachine } from "#shard";
import type { NodeProcess } from "../cluster/assembly.ts";
import { type Mutant, patching } from "./mutant.ts";
import {
  withExpiryAfterSnapshots,
  withMergesUnderSnapshots,
  withStalledBarriers,
  withStalledCommitsUnderSnapshots,
} from "./store-plans.ts";

/** A release cuts the shard as it is by then, whatever has happened since the hold. */
function ignoresChanges(machine: ShardStateMachine): void {
  const { cuts } = machine;
  const open = cuts.open.bind(cuts);
  cuts.isHeldSince = () => true;
  cuts.open = (release, _micros, watermarkMs, nowMs) =>
    open(release, machine.clockMicros, watermarkMs, nowMs);
}

/** Loading a shard replaces its lock table. */
function overlooksParts({ transactions }: ShardStateMachine): void {
  const load = transactions.load.bind(transactions);
  transactions.locks.hasExclusive = () => false;
  transactions.load = (engine) => {
    load(engine);
    transactions.locks.hasExclusive = () => false;
  };
}

function neverPauses({ shards }: NodeProcess): void {
  shards.pauses.queueOf = () => undefined;
}

/** Most writes pass the pause, as they do after a slow router has let it lapse. */
function lapsesEarly({ shards: { pauses } }: NodeProcess): void {
  const queueOf = pauses.queueOf.bind(pauses);
  let writes = 0;
  pauses.queueOf = (group) => (writes++ % 4 === 0 ? queueOf(group) : undefined);
}

/** The saving of undo rows is skipped for entries that expire keys. */
function expiresWithoutUndo(machine: ShardStateMachine): void {
  const { cuts } = machine;
  const [apply, beforeChange] = [machine.apply.bind(machine), cuts.beforeChange.bind(cuts)];
  let isExpiring = false;
  cuts.beforeChange = (...change) => (isExpiring ? cuts.endHold() : beforeChange(...change));
  machine.apply = (entry, ...rest) => {
    isExpiring = decodeEntry(entry.data).commands.every((command) => commandTag(command) === expireTag);
    return apply(entry, ...rest);
  };
}

export const snapshotMutants: readonly Mutant[] = [
  {
    name: "snapshot-without-barrier",
    about: "R54: each shard is cut at its own time, while writes continue",
    plan: withStalledBarriers,
    machine: patching(ignoresChanges),
    node: neverPauses,
  },
  {
    name: "snapshot-without-drain",
    about: "R54: a shard is cut while it has a part of a transaction that may be decided",
    plan: withStalledCommitsUnderSnapshots,
    machine: patching(overlooksParts),
    node: ({ shards }) => {
      shards.locking.writes.exclude = (_machine, _onKeptOut, then) => {
        then();
        return () => {};
      };
    },
  },
  {
    name: "snapshot-ignores-lapse",
    about: "R54: a release succeeds although the pause has lapsed and writes have resumed",
    plan: withStalledBarriers,
    machine: patching(ignoresChanges),
    node: lapsesEarly,
  },
  {
    name: "expiry-without-undo",
    about: "R55: a key that expires after a cut vanishes from the snapshot",
    plan: withExpiryAfterSnapshots,
    machine: patching(expiresWithoutUndo),
  },
  {
    name: "merge-keeps-snapshots",
    about: "R55: the target of a merge serves its new keys at a cut that their shard no longer had",
    plan: withMergesUnderSnapshots,
    machine: patching(({ cuts }) => {
      cuts.absorb = () => cuts.endHold();
    }),
  },
];
