import {
  commandId,
  commandKeyspace,
  commandTag,
  commandTxn,
  dataKey,
  decodeExpire,
  decodeTxn,
  decodeTxnResponse,
  encodeNoop,
  encodeValueRow,
  expireTag,
  noopTag,
  operationTags,
  revisionOfRow,
  type WriteResponse,
  watermarkTag,
} from "#proto";
import type { Entry } from "#raft/core";
import type { StateMachine, TakeOver } from "#raft/host";
import { decodeEntry, ShardStateMachine } from "#shard";
import type { OverlayBatch } from "#storage";
import { conditionHolds } from "../checker/history.ts";
import { noCalls } from "../plan.ts";
import { MachineWrapper } from "../probes/machine-wrapper.ts";
import { all, using, withLateDuplicates, withTransactions } from "./biased-plans.ts";
import { CommandRewriter, underAnotherSession } from "./command-rewriter.ts";
import { type Mutant, patching } from "./mutant.ts";
import { withLargeResults } from "./store-plans.ts";

/** Runs an additional action after each command is applied. */
class AfterApply extends MachineWrapper {
  readonly #add: (command: Uint8Array, result: unknown, tx: OverlayBatch) => void;

  constructor(inner: StateMachine, add: (command: Uint8Array, result: unknown, tx: OverlayBatch) => void) {
    super(inner);
    this.#add = add;
  }

  override apply(entry: Entry, tx: OverlayBatch, takeOver: TakeOver): readonly unknown[] {
    const results = super.apply(entry, tx, takeOver);
    const { commands } = decodeEntry(entry.data);
    for (const [i, command] of commands.entries()) this.#add(command, results[i], tx);
    return results;
  }
}

/** Deletes an expiring key even if it has been overwritten since. */
function expireBlindly(machine: StateMachine): StateMachine {
  if (!(machine instanceof ShardStateMachine)) return machine;
  return new AfterApply(machine, (command, _result, tx) => {
    if (commandTag(command) !== expireTag) return;
    const { keyspace, keys } = decodeExpire(command);
    for (const { key } of keys) if (machine.holds(keyspace, key)) tx.delete("data", dataKey(keyspace, key));
  });
}

/** Commands with these tags have no effect. */
function dropping(machine: StateMachine, ...tags: readonly number[]): StateMachine {
  return new CommandRewriter(machine, (command) =>
    tags.includes(commandTag(command)) ? encodeNoop() : command,
  );
}

/**
 * Deletion of expired keys lags, and each attempt at it clears the expiry watermark. A read that meets a
 * reappeared key raises the watermark again, so half of the raises are cleared at once as well.
 */
function clearsWatermarkEarly(machine: StateMachine): StateMachine {
  if (!(machine instanceof ShardStateMachine)) return machine;
  return new AfterApply(dropping(machine, expireTag), (command, _result, tx) => {
    if (commandTag(command) === noopTag || machine.watermarkMs % 2 === 1) machine.clearWatermark(tx);
  });
}

/** Keeps the writes that preceded the failed operation of a transaction. */
function keepsPartialWrites(machine: StateMachine): StateMachine {
  if (!(machine instanceof ShardStateMachine)) return machine;
  return new AfterApply(machine, (command, applied, tx) => {
    if (commandTag(command) !== operationTags.txn) return;
    const { result } = applied as WriteResponse;
    const response = result.kind === "evaluated" ? decodeTxnResponse(result.response) : undefined;
    if (result.kind !== "evaluated" || response?.kind !== "aborted" || !response.succeeded) return;
    const { revision } = result;
    for (const op of decodeTxn(commandTxn(command)).then.slice(0, response.index)) {
      if (op.kind !== "put") continue;
      const { key, value, contentType } = op;
      tx.put(
        "data",
        dataKey(commandKeyspace(command), key),
        encodeValueRow({ revision, contentType, value }),
      );
    }
  });
}

/** Treats every retry as a new request. */
function ignoresIdempotencyRecords(machine: StateMachine): StateMachine {
  if (machine instanceof ShardStateMachine) machine.idempotency.find = () => undefined;
  return machine;
}

/** Evaluates conditions before looking up the idempotency key, so a retry can fail against its own write. */
class ChecksConditionsFirst extends MachineWrapper {
  /** The commands of the entry being applied, by idempotency key. */
  readonly #commands = new Map<string, Uint8Array>();

  constructor(machine: ShardStateMachine) {
    super(machine);
    const { idempotency } = machine;
    const find = idempotency.find.bind(idempotency);
    idempotency.find = (tx, request, now) => {
      const command = this.#commands.get(String(request.id));
      return command === undefined || conditionsHold(command, tx) ? find(tx, request, now) : undefined;
    };
  }

  override apply(entry: Entry, tx: OverlayBatch, takeOver: TakeOver): readonly unknown[] {
    this.#commands.clear();
    for (const command of decodeEntry(entry.data).commands)
      if (commandTag(command) === operationTags.txn) this.#commands.set(String(commandId(command)), command);
    return super.apply(entry, tx, takeOver);
  }
}

function conditionsHold(command: Uint8Array, tx: Pick<OverlayBatch, "get">): boolean {
  return decodeTxn(commandTxn(command)).then.every((op) => {
    const present = tx.get("data", dataKey(commandKeyspace(command), op.key));
    return !("condition" in op) || conditionHolds(op.condition, revisionOfRow(present));
  });
}

export const txnMutants: readonly Mutant[] = [
  {
    name: "newer-value-expires",
    about: "R26: a key expires under a TTL that a later write has removed",
    plan: withTransactions,
    machine: expireBlindly,
  },
  {
    name: "ttl-without-end",
    about: "R26: expired keys stay visible",
    stalls: "expired keys disappear",
    plan: withTransactions,
    machine: (machine) =>
      machine instanceof ShardStateMachine ? dropping(machine, expireTag, watermarkTag) : machine,
  },
  {
    name: "watermark-cleared-early",
    about: "R26: the expiry watermark is cleared while it hides rows, and their keys reappear",
    plan: using({ keys: 12, faultMs: 3000, mix: { ...noCalls, putWithTtl: 1, get: 8 } }),
    machine: clearsWatermarkEarly,
  },
  {
    name: "transaction-half-applied",
    about: "an aborted transaction keeps the writes that preceded the failure",
    plan: withTransactions,
    machine: keepsPartialWrites,
  },
  {
    name: "ids-forgotten",
    about: "R22: a request sent twice with one idempotency key is applied twice",
    plan: all(withTransactions, using({ idShare: 1, callTimeoutMs: 100 })),
    machine: ignoresIdempotencyRecords,
  },
  {
    name: "large-result-evicts-records",
    about: "R69: a large result counts as many records, and evicts another request's",
    plan: withLargeResults,
    machine: patching(({ idempotency }) => {
      const setLimits = idempotency.setLimits.bind(idempotency);
      idempotency.setLimits = (limits, now) => setLimits({ ...limits, separatesResults: false }, now);
    }),
  },
  {
    name: "evicted-key-forgotten",
    about: "R69: a key is forgotten with its evicted record, and a retry is applied again",
    plan: withLargeResults,
    machine: patching(({ idempotency }) => {
      const setLimits = idempotency.setLimits.bind(idempotency);
      idempotency.setLimits = (limits, now) => setLimits({ ...limits, keysMax: undefined }, now);
    }),
  },
  {
    name: "id-recorded-at-first-key",
    about: "R70: two transactions with one idempotency key and different keys both commit",
    plan: withLargeResults,
    node: ({ router }) => {
      const execute = router.execute.bind(router);
      router.execute = (intent, done) => execute({ ...intent, owner: undefined }, done);
    },
  },
  {
    name: "id-looked-up-after-conditions",
    about: "R22: a retry fails a condition because of its own earlier write",
    plan: using({ idShare: 1, callTimeoutMs: 100, mix: { ...noCalls, conditionalPut: 5, delete: 1 } }),
    machine: (machine) =>
      machine instanceof ShardStateMachine ? new ChecksConditionsFirst(machine) : machine,
  },
  {
    name: "increment-applied-twice",
    about: "R22: a router's retry of a transaction is applied as a new one",
    plan: all(withTransactions, withLateDuplicates),
    machine: (machine, _group, { random }) =>
      machine instanceof ShardStateMachine
        ? new CommandRewriter(machine, (command) =>
            commandTag(command) === operationTags.txn ? underAnotherSession(command, random.hex(8)) : command,
          )
        : machine,
  },
];
