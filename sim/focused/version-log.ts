/**
 * R142: clients overwrite, renew, delete and purge keys of their own, and read them at the times of their
 * changes. Meanwhile the shards prune and divide their version logs, split, merge, move and crash.
 * @module
 */
import { emptyTxn, latin1Of, noAttribution, type TxnOp } from "#proto";
import type { PurgeOutcome, ReadOutcome, TxnOutcome } from "#router/routing";
import type { Random } from "#runtime";
import { Violation } from "../checker/violation.ts";
import type { RouterRequest } from "../cluster/endpoint.ts";
import type { Fault } from "../faults/schedule.ts";
import { calmPlan, every, type Untimed } from "../mutants/calm-plan.ts";
import type { Plan } from "../plan.ts";
import { pickOne } from "../workload/choices.ts";
import { keyOf } from "../workload/router-calls.ts";
import { withFailovers } from "./plan.ts";
import type { Focus, FocusedRun } from "./run.ts";
import { versionLogMutants } from "./version-log-mutants.ts";

const keyspace = "default";
const timeoutMs = 1_000;
const faultMs = 3_600;
const prefixes = [..."5Ms"];
const lifetime = { kind: "for", ms: 3_600_000 } as const;

const calmRuns = { plan: reshaping, phases: (run: FocusedRun): Promise<void> => phases(run, false) };

export const versionLog: Focus = {
  name: "version-log",
  plan: (seed) => {
    // The lower bits of the seed select the window and the flood.
    const calm: Plan = { ...reshaping(seed), nodes: 4, partition: seed % 8 < 4 ? "range" : "hash" };
    const move = (i: number): Untimed => ({ kind: "move", forMs: 1, shard: 0, to: 3 - i });
    const moves = seed % 3 === 0 ? every(1_300, 100 + (seed % 900), 2, move) : [];
    const limits = { ...calm.limits, compactLogBytes: 20_000, compactCapBytes: 40_000 };
    return withFailovers({ ...calm, limits, faults: [...calm.faults, ...moves] }, 2, []);
  },
  phases: (run) => phases(run, run.plan.seed % 4 < 2),
  mutants: versionLogMutants.map((mutant) => ({ ...mutant, runs: calmRuns })),
};

/** The first shard splits and merges in turn. */
function reshaping(seed: number): Plan {
  const faults: Fault[] = every(300, 500, 10, (i) =>
    i % 2 === 0
      ? { kind: "split", forMs: 1, shard: 0, ways: 2 + (seed % 2) }
      : { kind: "merge", forMs: 1, shard: 0 },
  );
  return { ...calmPlan(seed), partition: "range", faultMs, faults };
}

/** @param isFlooded - a log then takes several commands to divide */
async function phases(run: FocusedRun, isFlooded: boolean): Promise<void> {
  await run.form();
  // Only the short window is pruned during a run.
  const settings = { name: keyspace, history_ms: run.plan.seed % 2 === 0 ? 3_600_000 : 1_500 };
  await run.complete("history starts", 10_000, () =>
    run.wait<true>((done) => run.cluster.admin.insist("keyspaces.patch", settings, () => done(true))),
  );
  const owners = Array.from({ length: 4 }, (_, number) => new Owner(run, number, settings.history_ms));
  for (const [number, owner] of owners.entries())
    run.startClients(`owner ${number}`, 1, 15, (random) => owner.act(random));
  if (isFlooded) run.startClients("flood", 1, 200, (random) => flood(run, random));
  run.startClients("checks", 1, 300, async () => checkLogs(run));
  await run.injectFaults();
  await run.heal();
}

function checkLogs(run: FocusedRun): void {
  run.cluster.compareStates();
  for (const { versions } of run.cluster.nodes.flatMap((node) => node.shards)) {
    if (versions.log.isDividing) run.count("divisions in progress");
    if (versions.log.sections.length > 1) run.count("logs with several sections");
  }
}

async function flood(run: FocusedRun, random: Random): Promise<void> {
  const value = new Uint8Array(6_000);
  const keys = Array.from({ length: 60 }, (_, i) => keyOf(`${prefixes[i % prefixes.length]}/flood/${i}`));
  const then = keys.map((key): TxnOp => ({ kind: "put", key, value, contentType: "" }));
  const txn = { ...emptyTxn, then, mode: "independent" } as const;
  await send<TxnOutcome>(run, random, "flood", ({ router }, done) =>
    router.execute({ keyspace, txn, timeoutMs }, done),
  );
}

function send<T>(
  run: FocusedRun,
  random: Random,
  what: string,
  call: RouterRequest<T>,
): Promise<T | undefined> {
  return run.send(run.pick(random, run.cluster.nodes), what, timeoutMs, call);
}

/** A key's value from a commit time on; undefined if it is absent. */
interface State {
  readonly micros: number;
  readonly value: string | undefined;
}

/** The only writer of its keys. It repeats each write until it knows the result, so its model is exact. */
class Owner {
  readonly #run: FocusedRun;
  readonly #number: number;
  readonly #historyMs: number;
  #generation = 0;
  #writes = 0;
  #states: State[] = [];

  constructor(run: FocusedRun, number: number, historyMs: number) {
    this.#run = run;
    this.#number = number;
    this.#historyMs = historyMs;
  }

  /** A purge whose outcome is unknown may still be applied, so each is followed by a new key. */
  get #name(): string {
    return `${prefixes[(this.#number + this.#generation) % prefixes.length]}/${this.#number}/${this.#generation}`;
  }

  async act(random: Random): Promise<void> {
    const roll = random.below(100);
    const key = keyOf(this.#name);
    const last = this.#states.at(-1)?.value;
    if (roll < 45) await this.#put(random, `${this.#writes}`.padEnd(pickOne(random, [4, 200, 2_500])));
    else if (roll < 55 && last !== undefined) await this.#put(random, last);
    else if (roll < 60) await this.#write(random, { kind: "touch", key, lifetime });
    else if (roll < 63) await this.#delete(random, false);
    else if (roll < 65) await this.#purge(random);
    else if (this.#states.length > 0) await this.#checkRead(random, random.below(this.#states.length));
  }

  async #put(random: Random, value: string): Promise<void> {
    const put = { kind: "put", key: keyOf(this.#name), value: keyOf(value), contentType: "" } as const;
    const micros = await this.#write(random, random.chance(0.5) ? { ...put, lifetime } : put);
    this.#states.push({ micros, value });
  }

  async #delete(random: Random, isPurge: boolean): Promise<void> {
    const micros = await this.#write(random, { kind: "delete", key: keyOf(this.#name) }, isPurge);
    this.#states.push({ micros, value: undefined });
  }

  /** @returns the revision, which is the commit time of a lone put or delete */
  async #write(random: Random, op: TxnOp, isPurge = false): Promise<number> {
    const id = `${this.#number}-${this.#writes++}`;
    const intent = { keyspace, txn: { ...emptyTxn, then: [op] }, id, timeoutMs };
    const attribution = { ...noAttribution, isPurge };
    for (; ; await this.#run.sleep(50)) {
      const outcome = await send<TxnOutcome>(this.#run, random, `${op.kind} ${id}`, ({ router }, done) =>
        router.execute({ ...intent, attribution }, done),
      );
      if (outcome === undefined || outcome.kind === "failed") continue;
      const [result] = outcome.kind === "applied" ? outcome.results : [];
      return result !== undefined && "revision" in result ? result.revision : 0;
    }
  }

  async #purge(random: Random): Promise<void> {
    await this.#delete(random, true);
    const keys = keyOf(this.#name);
    for (let isDone = false; !isDone; await this.#run.sleep(20)) {
      const outcome = await send<PurgeOutcome>(this.#run, random, "purge", ({ router }, done) =>
        router.purge({ keyspace, keys, timeoutMs }, done),
      );
      isDone = outcome?.kind === "purged" && outcome.rest === undefined;
    }
    // A follower that the purge has not waited for may still have the versions (R120), so no key is read.
    this.#run.count("keys purged");
    this.#generation += 1;
    this.#states = [];
  }

  /** Reads the key at the time of a change, or just before it. */
  async #checkRead(random: Random, index: number): Promise<void> {
    const run = this.#run;
    const before = random.below(2);
    const at = (this.#states[index] as State).micros - before;
    const expected = this.#states[index - before]?.value;
    const intent = { keyspace, key: keyOf(this.#name), consistency: "linearizable", at, timeoutMs } as const;
    const outcome = await send<ReadOutcome>(run, random, `get at ${at}`, ({ router }, done) =>
      router.read(intent, done),
    );
    const what = `${this.#name} at ${at}`;
    if (outcome?.kind === "failed" && outcome.code === "compacted") {
      const ageMs = (run.world.clock.wallMicros() - at) / 1_000;
      if (ageMs + run.clockErrorMs < this.#historyMs) throw new Violation("history is kept", what);
      run.count("reads before the window");
    }
    if (outcome === undefined || outcome.kind === "failed") return;
    const found = outcome.kind === "found" ? latin1Of(outcome.stored.value) : undefined;
    if (found !== expected)
      throw new Violation("reads of the past", `${what} is ${found?.trim()}, not ${expected?.trim()} (R77)`);
    run.count("reads of the past");
  }
}
