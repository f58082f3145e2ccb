/** The writes to the source, and the operator who creates and deletes its keyspaces. @module */
import { BackupError, type Cluster } from "#backup";
import { sendJson } from "#backup/testing";
import { emptyTxn } from "#proto";
import { asDocument } from "#proto/responses";
import type { TxnOutcome, TxnRequest } from "#router/routing";
import type { Random } from "#runtime";
import type { Timeline } from "../../checker/past/timeline.ts";
import type { SimCluster } from "../../cluster/cluster.ts";
import { pickPartition } from "../../plan.ts";
import { pickOne, pickSome, weighted } from "../../workload/choices.ts";
import { keyOf } from "../../workload/router-calls.ts";
import type { FocusedRun } from "../run.ts";

/** They fall on both sides of a range keyspace's boundaries. */
const keys = ["1", "5", "D", "M", "a", "k", "s", "z"];
const timeoutMs = 500;
const hourMs = 3_600_000;

interface LoadOptions {
  /** Default: true. */
  readonly hasTtls?: boolean;
  /** The keyspaces that are written. Default: all. */
  readonly keyspaces?: readonly string[];
}

export class Load {
  readonly #run: FocusedRun;
  readonly #source: Timeline;
  readonly #options: LoadOptions;
  #values = 0;

  constructor(run: FocusedRun, source: Timeline, options: LoadOptions = {}) {
    this.#options = options;
    this.#run = run;
    this.#source = source;
  }

  /** Changes one to three keys of any keyspaces. Independent operations share their commit time. */
  async write(random: Random, cluster: SimCluster = this.#run.cluster): Promise<TxnOutcome | undefined> {
    const names = this.#options.keyspaces ?? this.#source.liveNames;
    const isIndependent = random.chance(0.25);
    const home = cluster === this.#run.cluster ? pickOne(random, names) : "default";
    const then = pickSome(random, keys, 1 + random.below(3)).map((key) => ({
      ...this.#operation(random, keyOf(key)),
      keyspace: isIndependent || random.chance(0.6) ? undefined : pickOne(random, names),
    }));
    const txn: TxnRequest = { ...emptyTxn, then, mode: isIndependent ? "independent" : "atomic" };
    return await this.#run.send<TxnOutcome>(
      this.#run.pick(random, cluster.nodes),
      "write",
      timeoutMs,
      ({ router }, done) => router.execute({ keyspace: home, txn, timeoutMs }, done),
    );
  }

  #operation(random: Random, key: Uint8Array): TxnRequest["then"][number] {
    const ttls = this.#options.hasTtls === false ? 0 : 1;
    const kind = weighted(random, { put: 6, ending: 2 * ttls, delete: 2, touch: ttls });
    const lifetime = { kind: "for", ms: pickOne(random, [300, hourMs]) } as const;
    if (kind === "delete") return { kind, key };
    if (kind === "touch") return { kind, key, lifetime };
    const put = { kind: "put", key, value: keyOf(`v${++this.#values}`), contentType: "text/plain" } as const;
    return kind === "put" ? put : { ...put, lifetime };
  }

  /** Attaches a key to a lease that soon ends. An archive counts the key as deleted. */
  async attach(random: Random, cluster: Cluster): Promise<void> {
    try {
      const lease = String(asDocument(await sendJson(cluster, "POST", "/v1/leases", { ttl: "1s" }))["id"]);
      const path = `/v1/kv/${pickOne(random, keys)}`;
      await cluster.open().call({ method: "PUT", path, query: { lease }, body: `v${++this.#values}` });
      this.#run.count("keys attached to a lease");
    } catch (error) {
      if (!(error instanceof BackupError)) throw error;
    }
  }

  /** Deletes a keyspace, creates it, or does both in quick succession. */
  async changeKeyspace(random: Random): Promise<void> {
    const run = this.#run;
    const name = pickOne(random, ["second", "third"]);
    await run.sleep(random.below(1_500));
    for (let changes = 1 + random.below(2); changes > 0 && run.isLoading; changes--) {
      const exists = this.#source.liveNames.includes(name);
      const shape = { partition: pickPartition(random), shards: 1 + random.below(2) };
      const request = exists
        ? { operation: "keyspaces.delete", parameters: { name } }
        : { operation: "keyspaces.create", parameters: { name, ...shape } };
      run.note(`OPERATOR ${request.operation} ${name}`);
      await run.send(run.pick(random, run.cluster.nodes), request.operation, timeoutMs, ({ router }, done) =>
        router.admin(request, timeoutMs, done),
      );
      await run.sleep(10 + random.below(100));
    }
  }
}
