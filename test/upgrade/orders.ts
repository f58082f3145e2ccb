import { Kvorum, KvorumError, type Lease, op } from "#client";
import { until } from "../support/wait.ts";

/** The orders share these keys, so that the lease stays below its limit of keys. */
const workerKeys = 20;

/**
 * Pays orders in transactions that also attach a key to a lease. Each order is sent through every node with
 * one idempotency key, and again after the upgrade, and must count once (R22). Keys of leases that end must
 * vanish (R62).
 */
export class Orders {
  count = 0;
  readonly #urls: readonly string[];
  readonly #kv: Kvorum;
  /** One client for each node, so that both builds route every order. */
  readonly #pinned: readonly Kvorum[];
  readonly #violations: string[] = [];
  #lease: Lease | undefined;
  #worker: Promise<void> | undefined;
  #isOver = false;

  constructor(urls: readonly string[], keyspace: string) {
    this.#urls = urls;
    this.#kv = new Kvorum({ urls, keyspace, timeout: "30s" });
    this.#pinned = urls.map((url) => new Kvorum({ url, keyspace, retry: false, leaderRouting: false }));
  }

  async start(): Promise<void> {
    this.#lease = await this.#kv.lease({ ttl: "10m" });
    this.#worker = this.#run().catch((error: unknown) => {
      this.#violations.push(`an order failed: ${error}`);
    });
  }

  /** Stops the load and checks the result. The cluster must be healthy. @returns the violations */
  async finish(): Promise<readonly string[]> {
    this.#isOver = true;
    await this.#worker;
    for (let order = 0; order < this.count; order++) await this.#pay(this.#kv, order);
    const paid = Number((await this.#kv.get("paid"))?.value);
    if (paid !== this.count) this.#violations.push(`${paid} payments for ${this.count} orders`);
    await this.#lease?.revoke();
    const isEmpty = async (): Promise<boolean> => {
      for await (const _ of this.#kv.scan({ prefix: "leased/" })) return false;
      return true;
    };
    await until("the keys of ended leases are gone", isEmpty).catch((error: unknown) => {
      this.#violations.push(`${error}`);
    });
    return this.#violations;
  }

  async #run(): Promise<void> {
    while (!this.#isOver) {
      const order = this.count++;
      // Each node in turn gets the first attempt.
      const first = order % this.#pinned.length;
      for (const kv of [...this.#pinned.slice(first), ...this.#pinned.slice(0, first)])
        await this.#pay(kv, order).catch(unlessAway);
      await this.#abandonLease(order).catch(unlessAway);
    }
  }

  #pay(kv: Kvorum, order: number): Promise<unknown> {
    const then = [
      op.increment("paid"),
      op.put(`leased/${order % workerKeys}`, order, { lease: this.#lease }),
    ];
    return kv.txn({ then }, { idempotencyKey: `order-${order}` });
  }

  /** Grants a lease over HTTP, so that no client renews it, and attaches a key. */
  async #abandonLease(order: number): Promise<void> {
    const request = { method: "POST", headers: { "content-type": "application/json" }, body: '{"ttl":"3s"}' };
    const response = await fetch(`${this.#urls[order % this.#urls.length]}/v1/leases`, request).catch(
      () => {},
    );
    if (response?.status !== 201) return;
    const { id } = (await response.json()) as { id: string };
    await this.#kv.put(`leased/abandoned/${order}`, order, { lease: id });
  }
}

/** A node may be stopped, and a short lease may end meanwhile. */
function unlessAway(error: unknown): void {
  if (!(KvorumError.is(error) && (error.retryable || error.code === "no_such_lease"))) throw error;
}
