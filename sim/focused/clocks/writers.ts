import { ClusterClock } from "#node";
import { emptyTxn } from "#proto";
import type { TxnIntent, TxnOutcome } from "#router/routing";
import type { Random } from "#runtime";
import { Violation } from "../../checker/violation.ts";
import type { Endpoint } from "../../cluster/endpoint.ts";
import { pickOne } from "../../workload/choices.ts";
import { keyOf } from "../../workload/router-calls.ts";
import type { FocusedRun } from "../run.ts";

export const timeoutMs = 1_000;
export const identities = ["UUIDv7", "session", "plain key"] as const;
type Identity = (typeof identities)[number];
export const counters: readonly string[] = ["a", "0", "z", "é"];

interface Write {
  readonly identity: Identity;
  readonly intent: Pick<TxnIntent, "id" | "client">;
  readonly key: string;
  isApplied: boolean;
}

/** Sends increments under each kind of identity, and repeats them at any later time of the run (R113). */
export class Writers {
  readonly #run: FocusedRun;
  readonly #keepsAllRecords: boolean;
  readonly #writes: Write[] = [];

  /** @param keepsAllRecords - no record is evicted, so a plain key must be deduplicated too */
  constructor(run: FocusedRun, keepsAllRecords: boolean) {
    this.#run = run;
    this.#keepsAllRecords = keepsAllRecords;
  }

  async act(random: Random): Promise<void> {
    const repeatable = this.#writes.filter(
      ({ identity }) => identity !== "plain key" || this.#keepsAllRecords,
    );
    if (repeatable.length > 0 && random.chance(0.4)) await this.#send(random, pickOne(random, repeatable));
    else await this.writeNew(random, pickOne(random, identities), pickOne(random, counters));
  }

  writeNew(random: Random, identity: Identity, key: string): Promise<TxnOutcome | undefined> {
    const write = { identity, intent: this.#intentOf(random, identity), key, isApplied: false };
    this.#writes.push(write);
    return this.#send(random, write);
  }

  /** Writes under a UUIDv7 with the given time. A shard that stamps it a minute earlier rejects it. */
  writeAt(timeMs: number, endpoint: Endpoint, key: string, random: Random): Promise<TxnOutcome | undefined> {
    const intent = { id: this.uuid(random, timeMs) };
    return this.#send(random, { identity: "UUIDv7", intent, key, isApplied: false }, endpoint);
  }

  /** By default, a key with the time of a process, as a client takes it from the `Date` header. */
  uuid(random: Random, timeMs: number = this.#serverMs(random)): string {
    const time = timeMs.toString(16).padStart(12, "0");
    return `${time.slice(0, 8)}-${time.slice(8)}-7000-8000-${random.hex(6)}`;
  }

  #serverMs(random: Random): number {
    const { cluster, world } = this.#run;
    // A process that has reached no other node can only state its own time.
    const clocks = [...cluster.nodes, ...cluster.routers].flatMap(({ process }) =>
      process?.clock instanceof ClusterClock && process.clock.isCompared ? [process.clock] : [],
    );
    return Math.floor((clocks.length === 0 ? world.clock : pickOne(random, clocks)).wallMicros() / 1_000);
  }

  #intentOf(random: Random, identity: Identity): Write["intent"] {
    if (identity === "plain key") return { id: random.hex(8) };
    if (identity === "UUIDv7") return { id: this.uuid(random) };
    const startedMs = this.#serverMs(random);
    return { client: { session: random.hex(8), sequence: 1, lowestUnanswered: 1, startedMs } };
  }

  async #send(random: Random, write: Write, to?: Endpoint): Promise<TxnOutcome | undefined> {
    const run = this.#run;
    const txn = { ...emptyTxn, then: [{ kind: "increment", key: keyOf(write.key), by: 1 } as const] };
    const intent = { keyspace: "default", txn, timeoutMs, ...write.intent };
    const what = `increment ${write.key} under ${JSON.stringify(write.intent)}`;
    const wasApplied = write.isApplied;
    const endpoint = to ?? run.pick(random, run.cluster.endpoints);
    const outcome = await run.send<TxnOutcome>(endpoint, what, timeoutMs, ({ router }, done) =>
      router.execute(intent, done),
    );
    if (outcome?.kind === "failed" && wasApplied) run.count(`retries that got ${outcome.code}`);
    if (outcome?.kind !== "applied") return outcome;
    if (!outcome.replayed && write.isApplied)
      throw new Violation("a write is applied once", `${what} was applied again (R113)`);
    if (outcome.replayed) run.count("retries that were replayed");
    else write.isApplied = true;
    return outcome;
  }
}
