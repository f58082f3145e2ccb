/**
 * R115: a slice is a few bytes, so shards apply batches in several commands, and leave writes to later
 * entries. Each operation must still be applied once and in order, under splits, merges and failovers.
 * @module
 */
import { emptyTxn, type TxnOp, type WriteResponse } from "#proto";
import type { Entry } from "#raft/core";
import type { StateMachine, TakeOver } from "#raft/host";
import type { TxnOutcome } from "#router/routing";
import type { Random } from "#runtime";
import { deferredWrite, ShardStateMachine } from "#shard";
import type { OverlayBatch } from "#storage";
import { Violation } from "../checker/violation.ts";
import { MachineWrapper } from "../probes/machine-wrapper.ts";
import { pickOne } from "../workload/choices.ts";
import { keyOf } from "../workload/router-calls.ts";
import { basePlan, withFailovers } from "./plan.ts";
import type { Focus, FocusedRun } from "./run.ts";

const shards = 2;
const timeoutMs = 1_000;
const sliceBytes = 3;
const attemptsMax = 8;

export const slices: Focus = {
  name: "slices",
  plan: (seed) => {
    const base = basePlan(seed, { shards, statelessRouters: 1, faultMs: 1500 });
    return withFailovers(base, shards, ["reshape", "routerCrash"]);
  },
  phases,
  mutants: [
    {
      name: "slices-lose-their-identity",
      about: "R22, R115: only the first command of a batch has an idempotency key",
      node: ({ router: { transactions } }) => {
        const run = transactions.run.bind(transactions);
        transactions.run = (admitted) => {
          const intent = { ...admitted.intent };
          run({ ...admitted, intent });
          intent.id = undefined;
        };
      },
    },
    {
      name: "slice-differs-between-nodes",
      about: "R38, R115: the size of a slice depends on the node",
      machine: (machine, _group, { node }) => {
        if (machine instanceof ShardStateMachine && node === "n2") machine.budget.sliceBytes *= 2;
        return machine;
      },
    },
  ],
};

class DeferralCounter extends MachineWrapper {
  readonly #run: FocusedRun;

  constructor(inner: StateMachine, run: FocusedRun) {
    super(inner);
    this.#run = run;
  }

  override apply(entry: Entry, tx: OverlayBatch, takeOver: TakeOver): readonly unknown[] {
    const results = super.apply(entry, tx, takeOver);
    const deferred = results.filter((applied) => (applied as WriteResponse).result === deferredWrite);
    this.#run.count("writes left to a later entry", deferred.length);
    return results;
  }
}

async function phases(run: FocusedRun): Promise<void> {
  const { mutant } = run.world;
  run.world.mutant = {
    name: "small-slices",
    about: "no bug: all replicas have the same small slices",
    ...mutant,
    machine: (machine, group, site) => {
      if (!(machine instanceof ShardStateMachine)) return machine;
      machine.budget.sliceBytes = sliceBytes;
      return new DeferralCounter(mutant?.machine?.(machine, group, site) ?? machine, run);
    },
  };
  await run.form();
  let rounds = 0;
  run.startClients("counters", 6, 20, async (random) => void (await playRound(run, random, ++rounds)));
  await run.injectFaults();
  await run.heal();
  const random = run.world.random.fork("slices");
  await run.complete("a batch is applied", 15_000, () => playRound(run, random, ++rounds));
}

/**
 * Creates counters of its own, increments them in a long batch, repeats that, and increments them once more.
 * @returns undefined if faults have ended the round early
 */
async function playRound(run: FocusedRun, random: Random, round: number): Promise<true | undefined> {
  const prefix = `${pickOne(random, [..."5Ms"])}{${round}}`;
  const names = Array.from({ length: 6 + random.below(10) }, () => `${prefix}${random.below(3)}`);
  const counts = new Map<string, number>();
  const count = (name: string): number => {
    counts.set(name, (counts.get(name) ?? 0) + 1);
    return counts.get(name) ?? 0;
  };
  const all = [...new Set(names)];
  // An absent key costs nothing, so the counters must exist before the long batch.
  const created = all.map(count);
  const expected = names.map(count);
  const batches = [
    { id: `create-${round}`, names: all, expected: created },
    { id: `first-${round}`, names, expected },
    { id: `first-${round}`, names, expected },
    { id: `last-${round}`, names: all, expected: all.map(count) },
  ];
  for (const batch of batches) {
    const outcome = await increment(run, random, batch.id, batch.names);
    if (outcome?.kind !== "applied") return undefined;
    const found = outcome.results.map((result) => (result.kind === "counted" ? result.value : result.kind));
    if (`${found}` !== `${batch.expected}`)
      throw new Violation("a batch is applied once", `${batch.id}: counted ${found}, not ${batch.expected}`);
  }
  run.count("batches applied in slices");
  return true;
}

async function increment(
  run: FocusedRun,
  random: Random,
  id: string,
  names: readonly string[],
): Promise<TxnOutcome | undefined> {
  const ops = names.map((name): TxnOp => ({ kind: "increment", key: keyOf(name), by: 1 }));
  const txn = { ...emptyTxn, then: ops, mode: "independent" } as const;
  for (let attempt = 0; attempt < attemptsMax; attempt++) {
    const node = run.pick(random, run.cluster.nodes);
    const outcome = await run.send<TxnOutcome>(node, `batch ${id}`, timeoutMs, ({ router }, done) =>
      router.execute({ keyspace: "default", txn, id, timeoutMs }, done),
    );
    if (outcome?.kind === "applied" || !run.isLoading) return outcome;
  }
  return undefined;
}
