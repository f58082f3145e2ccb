/**
 * Mutants of commit times, key history, the ordered feed and undo (R75 to R79).
 * @module
 */
import {
  commandAttribution,
  commandTag,
  commandTxn,
  decodeCommand,
  decodeTxn,
  encodeCommand,
  encodeTxn,
  operationTags,
  type VersionKind,
} from "#proto";
import { ShardStateMachine } from "#shard";
import { CommandRewriter } from "./command-rewriter.ts";
import { type Mutant, patching, shadow } from "./mutant.ts";
import {
  withFeedBesideLocks,
  withFeedOfEdits,
  withListedEdits,
  withMergesUnderPastReads,
  withPastReadsBesideLocks,
  withPastReadsOfEdits,
  withSettledParts,
  withSkewedTransactions,
  withSplitsUnderPastReads,
  withTrimmedEdits,
  withUndoBesideEditors,
} from "./past-plans.ts";

function readerKeepsClock(shard: ShardStateMachine): void {
  const { transactions } = shard;
  const [removePart, reach] = [transactions.removePart.bind(transactions), shard.reachCommitTime.bind(shard)];
  let mayWrite = true;
  transactions.removePart = (part, tx) => {
    const { txn } = part.prepare.part;
    mayWrite = [...txn.then, ...txn.else].some(({ kind }) => kind !== "get");
    removePart(part, tx);
  };
  shard.reachCommitTime = (commitMicros) => {
    if (mayWrite) reach(commitMicros);
  };
}

function savingNo(lost: VersionKind): NonNullable<Mutant["machine"]> {
  return patching(({ versions }) => {
    const save = versions.save.bind(versions);
    versions.save = (batch, change) => {
      if (change.version.kind !== lost) save(batch, change);
    };
  });
}

function withoutUndoConditions(bytes: Uint8Array): Uint8Array {
  if (commandTag(bytes) !== operationTags.txn || !commandAttribution(bytes).action.startsWith("undo-"))
    return bytes;
  const [command, txn] = [decodeCommand(bytes), decodeTxn(commandTxn(bytes))];
  const then = txn.then.map((op) => ("condition" in op ? { ...op, condition: undefined } : op));
  const body = encodeTxn({ ...txn, then }, (key) => key);
  return encodeCommand({ ...command, operation: { ...command.operation, kind: "txn", body } });
}

/** What an ordered watch has beside the methods that its listener sees. */
interface CursorOwner {
  readonly cursors: readonly { readonly resolvedMicros: number }[];
  advance(): void;
}

/** While the watch delivers, every cursor reads as resolved like the one that is furthest ahead. */
function ignoreLaggingCursors(watch: CursorOwner): void {
  const advance = watch.advance.bind(watch);
  let isAdvancing = false;
  watch.advance = () => {
    if (isAdvancing) return advance();
    isAdvancing = true;
    const micros = Math.max(0, ...watch.cursors.map(({ resolvedMicros }) => resolvedMicros));
    const lagging = watch.cursors.filter(
      ({ resolvedMicros }) => resolvedMicros > 0 && resolvedMicros < micros,
    );
    const restores = lagging.map((cursor) => shadow(cursor, "resolvedMicros", () => micros));
    advance();
    for (const restore of restores) restore();
    isAdvancing = false;
  };
}

export const pastMutants: readonly Mutant[] = [
  {
    name: "decide-ignores-votes",
    about: "R75: the home chooses a commit time without the clocks of the votes",
    plan: withSkewedTransactions,
    machine: patching((shard) => {
      const choose = shard.chooseCommitTime.bind(shard);
      shard.chooseCommitTime = () => choose(0);
    }),
  },
  {
    name: "decide-ignores-home",
    about: "R75: the home chooses a commit time without its own clock",
    plan: withSkewedTransactions,
    machine: patching((shard) => {
      const choose = shard.chooseCommitTime.bind(shard);
      shard.chooseCommitTime = (votedMicros) => {
        const micros = choose(votedMicros);
        return votedMicros === 0 ? micros : votedMicros + 1;
      };
    }),
  },
  {
    name: "finish-keeps-clock",
    about: "R75: a finish does not raise its shard's clock to the commit time",
    plan: withSkewedTransactions,
    machine: patching((shard) => {
      shard.reachCommitTime = () => {};
    }),
  },
  {
    name: "reader-keeps-clock",
    about: "R75: the finish of a part that only reads does not raise its shard's clock",
    plan: withSkewedTransactions,
    machine: patching(readerKeepsClock),
  },
  {
    name: "settler-loses-commit-time",
    about: "R75: a leader finishes the part of a dead router without its commit time",
    plan: withSettledParts,
    node: ({ router: { resolver } }) => {
      const resolve = resolver.resolve.bind(resolver);
      resolver.resolve = (txn, done) => resolve(txn, (found) => done(found && { verdict: found.verdict }));
    },
  },
  {
    name: "past-read-ignores-parts",
    about: "R76: a read at a time does not wait for the parts that were prepared before it",
    plan: withPastReadsBesideLocks,
    machine: patching(({ transactions }) => {
      const addPart = transactions.addPart.bind(transactions);
      transactions.addPart = (part, ...rest) =>
        addPart({ ...part, sinceMicros: 2 * part.sinceMicros }, ...rest);
    }),
  },
  {
    name: "past-read-ignores-clock",
    about: "R76: a replica serves a read at a time that its shard's clock has not reached",
    plan: withPastReadsOfEdits,
    node: ({ shards: { pastReads } }) => {
      if (pastReads !== undefined) pastReads.hasReached = () => true;
    },
  },
  {
    name: "expiry-saves-no-version",
    about: "R77: an expiry removes a row without saving it",
    plan: withListedEdits,
    machine: savingNo("expire"),
  },
  {
    name: "touch-saves-no-version",
    about: "R77: a new TTL replaces a row without saving it",
    plan: withListedEdits,
    machine: savingNo("touch"),
  },
  {
    name: "renewal-loses-value",
    about: "R77: the version of a renewal names a value that no later row has",
    plan: withListedEdits,
    machine: patching(({ versions }) => {
      const save = versions.save.bind(versions);
      versions.save = (batch, { version, ...change }) => {
        const bodyDigest = version.bodyDigest?.map(() => 0);
        save(batch, { ...change, version: { ...version, bodyDigest } });
      };
    }),
  },
  {
    name: "trim-keeps-window",
    about: "R77: versions are dropped for space, and readers still get the times that needed them",
    plan: withTrimmedEdits,
    machine: patching(({ versions }) => {
      const earliestMicros = versions.earliestMicros.bind(versions);
      let first = Number.POSITIVE_INFINITY;
      versions.earliestMicros = (nowMicros) => {
        first = Math.min(first, earliestMicros(nowMicros));
        return first;
      };
    }),
  },
  {
    name: "window-lost-on-split",
    about: "R77: a split's child starts its history again",
    plan: withSplitsUnderPastReads,
    machine: patching(({ versions }) => {
      versions.split = (tx, { end }) => {
        versions.log.split(tx, end);
        return () => {};
      };
    }),
  },
  {
    name: "window-lost-on-merge",
    about: "R77: a merge's target starts its history again",
    plan: withMergesUnderPastReads,
    machine: patching(({ versions }) => {
      const absorb = versions.absorb.bind(versions);
      versions.absorb = (source, clockMicros) => {
        absorb(source, clockMicros);
        versions.raiseStart(clockMicros);
      };
    }),
  },
  {
    name: "undo-writes-blindly",
    about: "R78: an undo overwrites a key that has changed since it was read",
    plan: withUndoBesideEditors,
    machine: (machine) =>
      machine instanceof ShardStateMachine ? new CommandRewriter(machine, withoutUndoConditions) : machine,
  },
  {
    name: "feed-ignores-parts",
    about: "R79: a shard reports its clock as resolved although it has prepared parts",
    plan: withFeedBesideLocks,
    machine: patching((shard) => {
      shadow(shard, "resolvedMicros", () => shard.clockMicros);
    }),
  },
  {
    name: "feed-skips-idle-shard",
    about: "R79: the ordered feed does not wait for a shard whose clock is behind",
    plan: withFeedOfEdits,
    node: ({ router }) => {
      const watch = router.watch.bind(router);
      router.watch = (intent, listener) =>
        watch(intent, {
          ...listener,
          started: (started) => {
            ignoreLaggingCursors(started as unknown as CursorOwner);
            listener.started(started);
          },
        });
    },
  },
  {
    name: "feed-loses-touches",
    about: "R79: the change log omits a new TTL, as it does for plain watches",
    plan: withFeedOfEdits,
    machine: patching(({ changeLog }) => {
      changeLog.touch = () => {};
    }),
  },
];
