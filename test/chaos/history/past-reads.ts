import type { Kvorum } from "#client";
import type { Random } from "#runtime";
import type { HttpClient } from "../../support/client/http.ts";
import type { Cluster } from "../../support/launcher/cluster.ts";
import { until } from "../../support/wait.ts";
import { accountPrefix, bankSum } from "../../support/workload/bank.ts";
import type { Run } from "../run.ts";
import { keyspaces } from "./keyspaces.ts";
import { differenceOf, Rejected, readState, type State, sumOf } from "./states.ts";

const timesChecked = 200;

interface Reading {
  readonly at: number;
  readonly client: HttpClient;
  readonly state: State;
}

/** Reads the accounts at random past times under faults, and again afterwards (R75, R76). */
export class PastReads {
  readonly #run: Run;
  readonly #cluster: Cluster;
  readonly #kv: Kvorum;
  readonly #random: Random;
  readonly #firstMicros: number;
  readonly #readings: Reading[] = [];

  /** @param firstMicros - a time at which all accounts exist */
  constructor(run: Run, cluster: Cluster, kv: Kvorum, random: Random, firstMicros: number) {
    this.#run = run;
    this.#cluster = cluster;
    this.#kv = kv;
    this.#random = random;
    this.#firstMicros = firstMicros;
  }

  /** Spreads the first readings over the run. */
  async readAll(): Promise<void> {
    const run = this.#run;
    for (let number = 1; number <= timesChecked && run.violations.length === 0; number++) {
      await run.waitUntil((run.durationMs * number) / timesChecked);
      const nowMicros = Date.now() * 1_000;
      // A transaction can still be in flight only at the most recent times.
      const fromMicros = number % 4 === 0 ? nowMicros - 20_000 : this.#firstMicros;
      const reading = await this.#read(await this.drawTime(fromMicros, nowMicros));
      const sum = sumOf(reading.state);
      const problem = sum === bankSum ? undefined : `the sum is ${sum}`;
      run.check("past times with the whole sum", `at ${reading.at} through ${reading.client.name}`, problem);
      this.#readings.push(reading);
    }
  }

  /** Repeats each reading through another node, after the splits, merges and kills since then. */
  async readAgain(): Promise<void> {
    for (const { at, client, state } of this.#readings) {
      const second = await this.#read(at, client);
      this.#run.check(
        "past times that were equal through a second node",
        `at ${at} through ${client.name}, then ${second.client.name}`,
        differenceOf(state, second.state, true),
      );
    }
  }

  /**
   * Half of the times are uniform. The others lie at the commit time or the revision of a change, or 1 µs
   * before, because only there would a transaction with unequal times show in part.
   */
  async drawTime(fromMicros: number, toMicros: number): Promise<number> {
    const random = this.#random;
    const within = (micros: number): number =>
      Math.max(this.#firstMicros, fromMicros, Math.min(micros, toMicros));
    const uniform = within(
      fromMicros + Math.floor((random.below(2 ** 30) / 2 ** 30) * (toMicros - fromMicros)),
    );
    if (random.below(2) === 0) return uniform;
    const keys = this.#kv.keyspace(keyspaces[random.below(keyspaces.length)] ?? "");
    const latest = async (): Promise<readonly number[]> => {
      for await (const change of keys.history({ prefix: accountPrefix }, { until: uniform, limit: 1 }))
        return [change.time, change.revision];
      throw new Error(`the history has no change up to ${uniform}`);
    };
    const times = await until("the history can be listed", latest, { everyMs: 250 });
    return within((times[random.below(times.length)] ?? uniform) - random.below(2));
  }

  async #read(at: number, except?: HttpClient): Promise<Reading> {
    const attempt = async (): Promise<Reading | Rejected | undefined> => {
      const clients = this.#cluster.hosts.filter((client) => client !== except);
      const client = clients[this.#random.below(clients.length || 1)];
      if (client === undefined) return undefined;
      try {
        return { at, client, state: await readState(client, keyspaces, { prefix: accountPrefix, at }) };
      } catch (error) {
        if (error instanceof Rejected) return error;
        throw error;
      }
    };
    const result = await until(`the time ${at} can be read`, attempt, { everyMs: 250 });
    if (result instanceof Rejected) throw result;
    return result;
  }
}
