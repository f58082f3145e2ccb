import { setTimeout as delay } from "node:timers/promises";
import { type Kvorum, KvorumError, type SnapshotKeyspace, type Tx } from "#client";
import type { Random } from "#runtime";
import { until } from "../wait.ts";

export const accountPrefix = "bank/account/";
const accounts = Array.from({ length: 100 }, (_, i) => `${accountPrefix}${i}`);
const opening = 1_000;
export const bankSum: number = opening * accounts.length;
const ledger = "bank/transfer/";

type Account = { readonly balance: number /** The transfer that wrote it. */; readonly by: string };
type Transfer = { readonly from: string; readonly to: string; readonly amount: number };

export interface BankShape {
  /** The accounts are dealt out to these. By default they are in the client's keyspace, like the ledger. */
  readonly keyspaces?: readonly string[];
  /** Twelve by default. */
  readonly tellers?: number;
  /** The mean pause of each teller between two transfers. */
  readonly pauseMs?: number;
  readonly snapshotEveryMs?: number;
}

/** For a test that mostly waits for a repair. A transfer costs three nodes about 40 ms of CPU time. */
export const quietBank: BankShape = { tellers: 2, pauseMs: 600, snapshotEveryMs: 2_000 };

/**
 * Transfers between accounts through `kv.transaction`, each with an entry in a ledger. Snapshots must show
 * the opening sum (R54). At the end the ledger must agree with the calls' outcomes (R48), the balances (R49)
 * and a watcher (R52).
 */
export class Bank {
  readonly counts = { committed: 0, notApplied: 0, unknown: 0, snapshots: 0, changes: 0 };
  readonly #kv: Kvorum;
  readonly #random: Random;
  readonly #shape: BankShape;
  readonly #violations: string[] = [];
  /** Whether each transfer with a known outcome was committed. */
  readonly #isCommitted = new Map<string, boolean>();
  /** How often the watcher saw each change, as `KEY TRANSFER`. */
  readonly #seen = new Map<string, number>();
  readonly #watching = new AbortController();
  #workers: readonly Promise<void>[] = [];
  #started = 0;
  #isOver = false;

  constructor(kv: Kvorum, random: Random, shape: BankShape = {}) {
    this.#shape = shape;
    this.#kv = kv;
    this.#random = random;
  }

  get hasFailed(): boolean {
    return this.#violations.length > 0;
  }

  async start(): Promise<void> {
    await this.#kv.transaction((tx) => {
      for (const key of accounts) this.#holder(tx, key).put(key, { balance: opening, by: "" });
    });
    for (const kv of viewsOf(this.#kv, this.#shape.keyspaces)) {
      await new Promise<void>((onReady) => {
        this.#watch(kv, onReady).catch((error: unknown) => {
          if (!this.#watching.signal.aborted) this.#violations.push(`the watch failed: ${error}`);
          onReady();
        });
      });
    }
    const { tellers = 12 } = this.#shape;
    const jobs = [() => this.#audit(), ...Array.from({ length: tellers }, () => () => this.#transfer())];
    this.#workers = jobs.map(async (job) => {
      while (!this.#isOver) await job().catch((error: unknown) => this.#onError(error));
    });
  }

  /** Stops the load and checks the result. The cluster must be healthy. @returns the violations */
  async finish(): Promise<readonly string[]> {
    this.#isOver = true;
    await Promise.all(this.#workers);
    try {
      await this.#reconcile();
    } finally {
      this.#watching.abort();
    }
    return this.#violations;
  }

  /** The transaction in the keyspace of an account. */
  #holder(tx: Tx, account: string): Tx {
    const { keyspaces = [] } = this.#shape;
    const name = keyspaces[accounts.indexOf(account) % keyspaces.length];
    return name === undefined ? tx : tx.keyspace(name);
  }

  async #transfer(): Promise<void> {
    if (this.#shape.pauseMs !== undefined) await delay(this.#random.below(2 * this.#shape.pauseMs));
    const first = this.#random.below(accounts.length);
    const second = (first + 1 + this.#random.below(accounts.length - 1)) % accounts.length;
    const [from = "", to = ""] = [accounts[first], accounts[second]];
    const amount = 1 + this.#random.below(50);
    const by = `${this.#started++}`;
    try {
      await this.#kv.transaction(async (tx) => {
        const [payer, payee] = [this.#holder(tx, from), this.#holder(tx, to)];
        const [source, target] = await Promise.all([payer.get(from), payee.get(to)]);
        payer.put(from, { balance: balanceOf(source?.value) - amount, by });
        payee.put(to, { balance: balanceOf(target?.value) + amount, by });
        tx.put(ledger + by, { from, to, amount });
      });
      this.#isCommitted.set(by, true);
      this.counts.committed += 1;
    } catch (error) {
      if (!KvorumError.is(error)) throw error;
      if (error.outcome === "unknown") this.counts.unknown += 1;
      else {
        this.#isCommitted.set(by, false);
        this.counts.notApplied += 1;
      }
    }
  }

  async #audit(): Promise<void> {
    await delay(this.#shape.snapshotEveryMs ?? 300);
    const sum = await snapshotSum(this.#kv, this.#shape.keyspaces);
    this.counts.snapshots += 1;
    if (sum !== bankSum) this.#violations.push(`a snapshot has the sum ${sum}`);
  }

  #onError(error: unknown): void {
    if (!isExpectedUnderFaults(error)) this.#violations.push(`a call failed: ${error}`);
  }

  async #watch(kv: Kvorum, onReady: () => void): Promise<void> {
    const options = { signal: this.#watching.signal, onCompacted: "throw" } as const;
    for await (const change of kv.watch({ prefix: "bank/" }, options)) {
      if (change.type === "ready") onReady();
      else if (change.type !== "put") this.#violations.push(`the watcher saw a ${change.type}`);
      else {
        const { key, value } = change.entry;
        const by = key.startsWith(ledger) ? key.slice(ledger.length) : (value as Account).by;
        // A shard may finish the opening transaction after its response, and so after the watch has started.
        if (by === "") continue;
        const name = `${key} ${by}`;
        this.#seen.set(name, (this.#seen.get(name) ?? 0) + 1);
        this.counts.changes += 1;
      }
    }
  }

  async #reconcile(): Promise<void> {
    const report = (line: string): void => void this.#violations.push(line);
    const { keyspaces } = this.#shape;
    await using snapshot = await this.#kv.snapshot({
      ...(keyspaces && { keyspaces }),
      prefix: "bank/",
      timeout: "1m",
    });
    const balances = new Map(accounts.map((key) => [key, opening]));
    const changes = new Set<string>();
    const entered = new Set<string>();
    for await (const { key, value } of snapshot.at(ledger).scan({})) {
      const { from, to, amount } = value as Transfer;
      balances.set(from, (balances.get(from) ?? 0) - amount).set(to, (balances.get(to) ?? 0) + amount);
      for (const changed of [from, to, ledger + key]) changes.add(`${changed} ${key}`);
      entered.add(key);
    }
    for (const [id, isCommitted] of this.#isCommitted) {
      if (isCommitted !== entered.has(id))
        report(
          `transfer ${id} was ${isCommitted ? "acknowledged but is lost" : "applied but reported as not"}`,
        );
    }
    for (const view of viewsOf<SnapshotKeyspace>(snapshot, keyspaces)) {
      for await (const { key, value } of view.scan({ prefix: accountPrefix })) {
        if (balanceOf(value) !== balances.get(key))
          report(`${key} has ${balanceOf(value)}, but the ledger gives ${balances.get(key)}`);
      }
    }
    await until("the watcher has caught up", () => this.#seen.size >= changes.size).catch(() => {});
    for (const name of changes) if (!this.#seen.has(name)) report(`the watcher missed ${name}`);
    for (const [name, times] of this.#seen) {
      if (!changes.has(name)) report(`the watcher saw ${name}, which was not committed`);
      else if (times > 1) report(`the watcher saw ${name} ${times} times`);
    }
  }
}

/** The sum of the accounts in one snapshot. */
export async function snapshotSum(kv: Kvorum, keyspaces?: readonly string[]): Promise<number> {
  await using snapshot = await kv.snapshot({
    ...(keyspaces && { keyspaces }),
    prefix: accountPrefix,
    ttl: "5s",
  });
  let sum = 0;
  for (const view of viewsOf<SnapshotKeyspace>(snapshot, keyspaces))
    for await (const { value } of view.scan({ prefix: accountPrefix })) sum += balanceOf(value);
  return sum;
}

/** Under faults a call may fail, and a snapshot may be lost. */
export function isExpectedUnderFaults(error: unknown): boolean {
  return KvorumError.is(error) && (error.retryable || error.code === "snapshot_gone");
}

function viewsOf<T>(own: T & { keyspace(name: string): T }, keyspaces?: readonly string[]): readonly T[] {
  return keyspaces?.map((name) => own.keyspace(name)) ?? [own];
}

function balanceOf(value: unknown): number {
  return (value as Account).balance;
}
