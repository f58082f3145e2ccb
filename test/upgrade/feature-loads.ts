import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { Kvorum } from "#client";
import type { Partition } from "#proto";
import { seededRandom } from "#runtime";
import { until } from "../support/wait.ts";
import { accountPrefix, Bank } from "../support/workload/bank.ts";
import { Orders } from "./orders.ts";
import { Rounds, roundBoundaries } from "./rounds.ts";

export interface FeatureLoadOptions {
  readonly urls: readonly string[];
  /** The folder of the older build. */
  readonly checkout: string;
  readonly partition: Partition;
}

/** The rounds of each kind that must end between two steps of the upgrade. */
const roundsPerStep = 4;

/** The loads of one client's build, in a keyspace of their own. */
interface Loads {
  readonly whose: string;
  readonly bank: Bank;
  readonly orders: Orders;
  readonly rounds: Rounds;
}

/** Transactions, snapshots, watches, leases and ranges, through this build's client and the older one. */
export class FeatureLoads {
  readonly #say: (line: string) => void;
  readonly #loads: Loads[] = [];

  constructor(say: (line: string) => void) {
    this.#say = say;
  }

  async start({ urls, checkout, partition }: FeatureLoadOptions): Promise<void> {
    const older: { Kvorum: typeof Kvorum } = await import(
      pathToFileURL(join(checkout, "dist/client/mod.js")).href
    );
    const kv = new Kvorum({ urls, timeout: "30s" });
    await kv.admin.createKeyspace({ name: "other", partition, shards: partition === "hash" ? 4 : 1 });
    const clients = [
      ["default", Kvorum, "this build's client"],
      ["other", older.Kvorum, "the older client"],
    ] as const;
    if (partition === "range") for (const [keyspace] of clients) await split(kv, keyspace);
    // Tellers that never pause would leave the rounds too little of a small machine.
    const bankShape = { pauseMs: 300, snapshotEveryMs: 1_000 };
    for (const [keyspace, Client, whose] of clients) {
      const options = { keyspace, timeout: "30s" } as const;
      const bank = new Bank(new Client({ ...options, urls }), seededRandom(keyspace), bankShape);
      const orders = new Orders(urls, keyspace);
      const connect = (own: readonly string[]): Kvorum =>
        new Client({ ...options, urls: own, leaderRouting: false });
      const rounds = new Rounds(urls, connect);
      this.#loads.push({ whose, bank, orders, rounds });
      await Promise.all([bank.start(), orders.start(), rounds.start()]);
    }
  }

  /** Waits until every kind of round has run with the builds that the nodes have now. */
  async untilAdvanced(): Promise<void> {
    await Promise.all(
      this.#loads.map(({ rounds }) => {
        const { counts } = rounds;
        const before = { ...counts };
        const hasAdvanced = (): boolean =>
          counts.ranges > before.ranges + roundsPerStep && counts.leases > before.leases + roundsPerStep;
        return until("the rounds have advanced", () => hasAdvanced() || rounds.hasFailed, {
          limitMs: 120_000,
        });
      }),
    );
  }

  /** Stops the loads and checks their results. @returns the violations */
  async finish(): Promise<readonly string[]> {
    const finishing = this.#loads.map(async ({ whose, bank, orders, rounds }) => {
      const violations = await Promise.all([bank.finish(), orders.finish(), rounds.finish()]);
      const { committed, notApplied, unknown, snapshots } = bank.counts;
      this.#say(`${whose}: ${committed} transfers, ${notApplied + unknown} failed, ${snapshots} snapshots`);
      this.#say(`  ${orders.count} orders with a lease, each sent through every node`);
      this.#say(`  ${rounds.summary}`);
      return violations.flat().map((line) => `${whose}: ${line}`);
    });
    return (await Promise.all(finishing)).flat();
  }
}

/** Divides the accounts and the keys of the rounds among the shards of a range keyspace. */
async function split({ admin }: Kvorum, keyspace: string): Promise<void> {
  for (const at of [`${accountPrefix}5`, ...roundBoundaries]) {
    // A shard that placement is still scattering rejects a split.
    await until(`${keyspace} is split at ${at}`, async () => {
      const { shard } = await admin.locateKey({ key: at, keyspace });
      const { operation = "" } = await admin.splitShard(shard, { at });
      return (await admin.waitForOperation(operation)).state === "done";
    });
  }
}
