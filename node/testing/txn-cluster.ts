/** A cluster and builders for tests of transactions over several shards. @module */
import { type CommitStep, emptyTxn, type TxnOp } from "#proto";
import type { TxnIntent, TxnOutcome, TxnRequest } from "#router/routing";
import { silentLogger } from "#runtime";
import type { BootstrapSpec } from "../assembly/options.ts";
import { type AssembledRouter, assembleRouter } from "../assembly/router.ts";
import { TestCluster } from "./cluster.ts";

export const bytes = (text: string): Buffer => Buffer.from(text);
export const add = (key: string, by = 1, keyspace?: string): TxnRequest["then"][number] => ({
  kind: "increment",
  key: bytes(key),
  by,
  keyspace,
});
export const get = (key: string): TxnOp => ({ kind: "get", key: bytes(key) });
export const of = (...ops: TxnOp[]): TxnRequest => ({ ...emptyTxn, then: ops });

/** Three nodes and a stateless router. The keys `a` and `z` are in different shards. */
export class TxnCluster extends TestCluster {
  front: AssembledRouter;
  #routerName = "";

  constructor(
    partition: "hash" | "range" = "range",
    shards: number = partition === "hash" ? 4 : 1,
    replicas = 3,
    /** Clusters with different seeds have different ids and secrets. */
    { seed, ...more }: Partial<BootstrapSpec> & { readonly seed?: number } = {},
  ) {
    super(["n1", "n2", "n3"], { shards, replicas, partition, ...more }, {}, seed);
    if (partition === "range") this.reshape("shards.split", { id: 1, at: "m" }, 2);
    this.front = this.startRouter();
  }

  startRouter(): AssembledRouter {
    const { clock } = this;
    const name = `r${++this.boots}`;
    this.#routerName = name;
    const options = { cluster: "test", wire: this.network.wire(name), clock, logger: silentLogger };
    const router = this.wait<AssembledRouter>("joined", (done) =>
      assembleRouter({ ...options, random: this.random.fork(name) }, done),
    );
    this.until("the router is ready", () => router.ready());
    return router;
  }

  /** Cuts the links between the nodes and the router that was started last. */
  cutOffRouter(nodes: readonly string[] = [...this.nodes.keys()]): void {
    this.network.partition([this.#routerName], nodes);
  }

  reshape(operation: string, parameters: Record<string, unknown>, shards: number): void {
    this.until(operation, () => this.admin(operation, parameters).kind === "ok");
    this.until(`${shards} shards`, () => this.model?.shards.size === shards && this.isHealthy);
  }

  begin(txn: TxnRequest, more: Partial<TxnIntent>, done: (outcome: TxnOutcome) => void): void {
    this.front.router.execute({ keyspace: "default", txn, timeoutMs: 5_000, ...more }, done);
  }

  execute(txn: TxnRequest, more: Partial<TxnIntent> = {}): TxnOutcome {
    return this.wait("the transaction", (done) => this.begin(txn, more, done));
  }

  values(...keys: string[]): (string | undefined)[] {
    return keys.map((key) => {
      const read = this.get(key);
      return read.kind === "found"
        ? Buffer.from(read.stored.value).toString()
        : read.kind === "absent"
          ? undefined
          : read.code;
    });
  }

  /** Lets `intercept` decide when, and whether, the router sends each step of a kind. */
  onStep(kind: CommitStep["kind"], intercept: (send: (hasResponse?: boolean) => void) => void): void {
    const { sender } = this.front.router.transactions;
    const send = sender.send.bind(sender);
    const lost = {
      kind: "failed",
      code: "timeout",
      detail: "lost",
      outcome: "unknown",
      attempts: 1,
    } as const;
    sender.send = (target, step, timeoutMs, done, identity) => {
      if (step.kind !== kind) return send(target, step, timeoutMs, done, identity);
      intercept((hasResponse = true) =>
        send(target, step, timeoutMs, hasResponse ? done : () => done(lost), identity),
      );
    };
  }

  settle(): void {
    const hasNo = (kind: "parts" | "commitRecords") => (): boolean =>
      [...this.nodes.values()].every(({ shards }) => shards.lockStats[kind] === 0);
    this.until("no lock is left", hasNo("parts"), 3_000);
    this.until("no commit record is left", hasNo("commitRecords"), 10_000);
  }
}
