/**
 * R62: Consul sessions compete for locks, and end by `destroy` or by their TTL, under failovers and clock
 * jumps.
 * @module
 */
import { latin1Of } from "#proto";
import { type Random, seededRandom } from "#runtime";
import { type Acquisition, type ConsulSession, checkLockDelays } from "../checker/invariants/lock-delay.ts";
import type { NodeProcess } from "../cluster/assembly.ts";
import { rewritingTxns } from "../mutants/mutant.ts";
import type { Plan } from "../plan.ts";
import { pickOne, weighted } from "../workload/choices.ts";
import { ConsulApi } from "./consul-api.ts";
import { basePlan, planClockJumps, withFailovers } from "./plan.ts";
import type { Focus, FocusedRun } from "./run.ts";

const keys = ["lock/a", "lock/b", "lock/c"];
const lockDelaysMs = [600, 900, 1200];
/** Twice the shortest TTL. */
const lifetimeMs = 2000;
/** The default, Consul's and the internal keyspace have one shard each. */
const shards = 3;
/**
 * From a healthy cluster without Consul sessions to the start of the last delay, and the lag of an expiry.
 */
const cleanupMsMax = 6000;

export const lockDelay: Focus = {
  name: "lock-delay",
  plan,
  phases,
  mutants: [
    {
      name: "lock-delay-halved",
      about: "R62: a key can be acquired when only half of its lock delay has passed",
      node: scalingDelays(0.5),
    },
    {
      name: "lock-delay-without-end",
      about: "R62: a key cannot be acquired after its lock delay",
      stalls: "a key can be acquired after its lock delay",
      node: scalingDelays(1000),
    },
  ],
};

function scalingDelays(factor: number): (node: NodeProcess) => void {
  return rewritingTxns((txn) => ({
    ...txn,
    then: txn.then.map((op) =>
      op.kind === "put" && op.lifetime?.kind === "for" && latin1Of(op.key).startsWith("delay/")
        ? { ...op, lifetime: { kind: "for", ms: op.lifetime.ms * factor } }
        : op,
    ),
  }));
}

function plan(seed: number): Plan {
  const faultMs = 4500;
  const faults = planClockJumps(seededRandom(`lock delay/${seed}`), shards, faultMs);
  return withFailovers(basePlan(seed, { shards: 1, statelessRouters: 0, faultMs, faults }), shards, [
    "reshape",
  ]);
}

async function phases(run: FocusedRun): Promise<void> {
  await run.form();
  const random = run.world.random.fork("locks");
  const locks = new Locks(run);
  // The first requests create the two keyspaces.
  await run.complete("the Consul API serves", 20_000, () => locks.acquireOnce(random, ["first"]));
  run.startClients("contenders", 4, 50, (own) => locks.contend(own));
  await run.injectFaults();
  await run.heal();
  await run.complete("Consul sessions can be destroyed", 20_000, () => locks.destroyAll(random));
  // A delay that began under a clock that had jumped ahead lasts that much longer.
  const boundMs = Math.max(...lockDelaysMs) + run.clockErrorMs + cleanupMsMax;
  await run.complete("a key can be acquired after its lock delay", boundMs, () =>
    locks.acquireOnce(random, keys),
  );
  locks.check();
}

class Locks {
  readonly #run: FocusedRun;
  readonly #api: ConsulApi;
  /** In the order of their responses. */
  readonly #acquisitions: Acquisition[] = [];
  readonly #undestroyed = new Set<ConsulSession>();
  /** The holders that were left to expire. */
  readonly #abandoned = new Set<ConsulSession>();
  #lasting: ConsulSession | undefined;

  constructor(run: FocusedRun) {
    this.#run = run;
    this.#api = new ConsulApi(run);
  }

  /** Creates a Consul session, polls for a lock, holds it briefly, and gives it up in one of three ways. */
  async contend(random: Random): Promise<void> {
    const run = this.#run;
    const ending = weighted(random, { destroy: 4, expire: 1, release: 1 });
    const holder = await this.#create(random, ending === "expire" || random.chance(0.3));
    if (holder === undefined) return;
    let held: Acquisition | undefined;
    for (let tries = 0; held === undefined && tries < 8 && run.isLoading; tries++) {
      held = await this.#acquire(random, holder, pickOne(random, keys));
      await run.sleep(20 + random.below(100));
    }
    if (held !== undefined && ending === "expire") return void this.#abandoned.add(holder);
    if (held !== undefined && ending === "release") {
      held.releasedMs = run.nowMs;
      await this.#api.put(random, `kv/${held.key}`, `release=${holder.id}`);
    }
    await this.#destroy(random, holder);
  }

  /** Acquires each of the keys for one Consul session that never ends. */
  async acquireOnce(random: Random, wanted: readonly string[]): Promise<true | undefined> {
    const holder = this.#lasting ?? (await this.#create(random, false));
    if (holder === undefined) return undefined;
    this.#lasting = holder;
    this.#undestroyed.delete(holder);
    const missing = (): string[] =>
      wanted.filter((key) => !this.#acquisitions.some((one) => one.holder === holder && one.key === key));
    for (const key of missing()) await this.#acquire(random, holder, key);
    return missing().length === 0 || undefined;
  }

  async destroyAll(random: Random): Promise<true | undefined> {
    for (const holder of this.#undestroyed) await this.#destroy(random, holder);
    return this.#undestroyed.size === 0 || undefined;
  }

  /** @throws Violation */
  check(): void {
    const run = this.#run;
    checkLockDelays(this.#acquisitions, run.clockErrorMs);
    for (const key of keys) {
      for (const { holder, releasedMs } of this.#acquisitions.filter((one) => one.key === key).slice(0, -1)) {
        const cause = this.#abandoned.has(holder) ? "an abandoned" : "a destroyed";
        if (releasedMs === undefined) run.count(`locks acquired after the delay of ${cause} holder`);
      }
    }
  }

  async #create(random: Random, hasTtl: boolean): Promise<ConsulSession | undefined> {
    const { nowMs, clockErrorMs } = this.#run;
    const lockDelayMs = pickOne(random, lockDelaysMs);
    const body = {
      LockDelay: `${lockDelayMs}ms`,
      Behavior: pickOne(random, ["release", "delete"]),
      TTL: hasTtl ? `${lifetimeMs / 2}ms` : "",
    };
    const created = await this.#api.put(random, "session/create", "", JSON.stringify(body));
    if (created === undefined) return undefined;
    const endsFromMs = hasTtl ? nowMs + lifetimeMs - clockErrorMs : Number.POSITIVE_INFINITY;
    const holder = { id: (created as { ID: string }).ID, lockDelayMs, endsFromMs };
    this.#undestroyed.add(holder);
    return holder;
  }

  async #acquire(random: Random, holder: ConsulSession, key: string): Promise<Acquisition | undefined> {
    const run = this.#run;
    const calledMs = run.nowMs;
    const isAcquired = await this.#api.put(random, `kv/${key}`, `acquire=${holder.id}`);
    const last = this.#acquisitions.findLast((one) => one.key === key);
    const isDelayed =
      last !== undefined && last.releasedMs === undefined && last.holder.endsFromMs < calledMs;
    if (isAcquired === false && isDelayed) run.count("acquires rejected after the holder's end");
    if (isAcquired !== true) return undefined;
    run.note(`${holder.id} has acquired ${key}`);
    const acquisition = { key, holder, calledMs, returnedMs: run.nowMs };
    this.#acquisitions.push(acquisition);
    return acquisition;
  }

  async #destroy(random: Random, holder: ConsulSession): Promise<void> {
    holder.endsFromMs = Math.min(holder.endsFromMs, this.#run.nowMs);
    if ((await this.#api.put(random, `session/destroy/${holder.id}`)) === true)
      this.#undestroyed.delete(holder);
  }
}
