/**
 * Mutants of the shards' side of the two-phase commit (R47, R49, R51, R52, R56).
 * @module
 */
import {
  type CommitStep,
  commandTag,
  commandTxn,
  decodeCommand,
  decodeCommitStep,
  encodeCommand,
  encodeCommitStep,
  operationTags,
  settleTag,
} from "#proto";
import type { StateMachine } from "#raft/host";
import { ShardStateMachine } from "#shard";
import { CommandRewriter, underAnotherSession } from "./command-rewriter.ts";
import { type Mutant, patching, shadow } from "./mutant.ts";
import {
  withDuplicateConflicts,
  withDuplicateSteps,
  withFullDisks,
  withLateDecides,
  withMergesBeforeDecides,
  withRepeatedRequests,
  withSplitsBeforeDecides,
  withWatchers,
} from "./store-plans.ts";

const isStep = (command: Uint8Array, kind: CommitStep["kind"]): boolean =>
  commandTag(command) === operationTags.step && decodeCommitStep(commandTxn(command)).kind === kind;

/** Changes every commit step before it is appended to the log. */
export function rewritingSteps(
  machine: StateMachine,
  change: (step: CommitStep, shard: ShardStateMachine) => CommitStep,
): StateMachine {
  if (!(machine instanceof ShardStateMachine)) return machine;
  return new CommandRewriter(machine, (bytes) => {
    if (commandTag(bytes) !== operationTags.step) return bytes;
    const command = decodeCommand(bytes);
    const txn = encodeCommitStep(change(decodeCommitStep(commandTxn(bytes)), machine));
    return encodeCommand({ ...command, operation: { ...command.operation, kind: "step", body: txn } });
  });
}

/** Runs `run` while `abortedThrough` reads as 0 and cannot be raised. */
function withoutAbortedThrough<T>({ transactions }: ShardStateMachine, run: () => T): T {
  const { abortThrough } = transactions;
  transactions.abortThrough = () => {};
  const restore = shadow(transactions, "abortedThrough", () => 0);
  const result = run();
  transactions.abortThrough = abortThrough;
  restore();
  return result;
}

/** While a part is executed, the shard's clock reads as it did at the prepare. */
function drawsRevisionsAtPrepare(shard: ShardStateMachine): void {
  const { transactions, idempotency } = shard;
  const removePart = transactions.removePart.bind(transactions);
  const reachCommitTime = shard.reachCommitTime.bind(shard);
  let restore = (): void => {};
  let sinceMicros = 0;
  transactions.removePart = (part, tx) => {
    removePart(part, tx);
    ({ sinceMicros } = part);
  };
  shard.reachCommitTime = (commitMicros) => {
    reachCommitTime(commitMicros);
    const nowMicros = shard.clockMicros;
    const get = (): number =>
      sinceMicros + Reflect.get(ShardStateMachine.prototype, "clockMicros", shard) - nowMicros;
    restore = shadow(shard, "clockMicros", get);
  };
  const [record, nextTimestamp, checkpoint] = [
    idempotency.record.bind(idempotency),
    shard.nextTimestamp.bind(shard),
    shard.checkpoint.bind(shard),
  ];
  idempotency.record = (tx, request, response) => {
    restore();
    record(tx, request, response, shard.clockMicros);
  };
  shard.nextTimestamp = (entryMicros) => {
    if (entryMicros > 0) restore();
    nextTimestamp(entryMicros);
  };
  shard.checkpoint = (tx) => {
    restore();
    checkpoint(tx);
  };
}

function withoutId(bytes: Uint8Array): Uint8Array {
  const txn = encodeCommitStep(decodeCommitStep(commandTxn(bytes)));
  return encodeCommand({ ...decodeCommand(bytes), operation: { kind: "step", body: txn } });
}

export const commitMutants: readonly Mutant[] = [
  {
    name: "ticket-not-aborted",
    about: "R47: a delayed decide commits after a participant has aborted",
    plan: withLateDecides,
    machine: patching(({ transactions }) => {
      transactions.abortThrough = () => {};
    }),
  },
  {
    name: "aborted-ticket-lost-on-split",
    about: "R47: a split's child accepts a decide that its parent has aborted",
    plan: withSplitsBeforeDecides,
    machine: patching((shard) => {
      const splitOff = shard.transactions.splitOff.bind(shard.transactions);
      shard.transactions.splitOff = (child, tx) => withoutAbortedThrough(shard, () => splitOff(child, tx));
    }),
  },
  {
    name: "aborted-ticket-lost-on-merge",
    about: "R47: a merge's target accepts a decide that the source has aborted",
    plan: withMergesBeforeDecides,
    machine: patching((shard) => {
      const absorb = shard.transactions.absorb.bind(shard.transactions);
      shard.transactions.absorb = (source, tx) => withoutAbortedThrough(shard, () => absorb(source, tx));
    }),
  },
  {
    name: "prepare-not-deduplicated",
    about: "R49: a duplicate of a prepare locks again after the finish, and the part is committed twice",
    plan: withDuplicateSteps,
    machine: (machine, _group, { random }) =>
      machine instanceof ShardStateMachine
        ? new CommandRewriter(machine, (command) =>
            isStep(command, "prepare") ? underAnotherSession(command, random.hex(8)) : command,
          )
        : machine,
  },
  {
    name: "locked-not-recorded",
    about: "R51: a duplicate of a write that met a lock is applied after the release",
    plan: withDuplicateConflicts,
    machine: patching((shard) => {
      const record = shard.record.bind(shard);
      shard.record = (attempt, keyHash, effect) => {
        if (effect.kind !== "locked") record(attempt, keyHash, effect);
      };
    }),
  },
  {
    name: "id-not-checked",
    about: "R22: a decide ignores its idempotency key",
    plan: withRepeatedRequests,
    machine: (machine) =>
      machine instanceof ShardStateMachine
        ? new CommandRewriter(machine, (command) =>
            isStep(command, "decide") ? withoutId(command) : command,
          )
        : machine,
  },
  {
    name: "no-receipt",
    about: "R22: a finish stores no receipt, so a replay lacks the part's results",
    plan: withRepeatedRequests,
    machine: patching(({ idempotency }) => {
      const record = idempotency.record.bind(idempotency);
      idempotency.record = (tx, request, ...rest) => {
        // Only the id of a receipt starts with a space.
        if (request.id[0] !== 0x20) record(tx, request, ...rest);
      };
    }),
  },
  {
    name: "revision-at-prepare",
    about: "R52: a part's changes get revisions that watchers have already passed",
    stalls: "watchers receive every change",
    plan: withWatchers,
    machine: patching(drawsRevisionsAtPrepare),
  },
  {
    name: "finish-refused-when-full",
    about: "R56: a leader with a full disk releases no lock",
    plan: withFullDisks,
    node: ({ host }) => {
      const propose = host.propose.bind(host);
      host.propose = (group, command, done) => {
        const isFinish = group > 0 && (commandTag(command) === settleTag || isStep(command, "finish"));
        if (isFinish && host.spaceStatus(group) !== "enough")
          done({ kind: "refused", reason: "uncommitted_limit" });
        else propose(group, command, done);
      };
    },
  },
];
