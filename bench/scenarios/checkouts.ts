/** Transactions that all conflict: the same calls in flight from one client, and from ten. @module */
import { counter, Kvorum, KvorumError } from "#client";
import type { Environment } from "../report/machine.ts";
import { describeEnvironment } from "../report/report.ts";
import { median, medianRatio } from "../report/statistics.ts";
import { formatNumber, markdownTable } from "../report/table.ts";

const products = 5;
const inFlight = 30;
/** The first is the baseline of the ratio. */
const clientCounts = [1, 10];

export interface CheckoutsOptions {
  readonly repetitions: number;
  /** The length of each turn. Each number of clients first has one that is not measured. */
  readonly seconds: number;
  readonly log: (line: string) => void;
}

export interface CheckoutsTurn {
  readonly clients: number;
  readonly committed: number;
  /** With `contention`. Any other error ends the measurement. */
  readonly failed: number;
  readonly perSecond: number;
  /** Of the callback, in all. */
  readonly runs: number;
  readonly slowestMs: number;
}

/** @throws Error if the counters do not add up afterwards */
export async function measureCheckouts(
  urls: readonly string[],
  { repetitions, seconds, log }: CheckoutsOptions,
): Promise<CheckoutsTurn[]> {
  const groups = clientCounts.map((length) => Array.from({ length }, () => new Kvorum(urls)));
  const turns: CheckoutsTurn[] = [];
  for (let round = 0; round <= repetitions; round++)
    for (const clients of groups) {
      const turn = await runTurn(clients, seconds, `${turns.length}`);
      const what = round === 0 ? "warm-up" : `turn ${round}`;
      log(
        `${what}, ${turn.clients} clients: ${formatNumber(turn.perSecond)} a second, ${turn.failed} failed`,
      );
      turns.push(turn);
    }
  const committed = turns.reduce((sum, turn) => sum + turn.committed, 0);
  const counters = new Kvorum(urls).at("", counter);
  let stock = 0;
  for await (const { value } of counters.scan({ prefix: "stock/" })) stock += value;
  const total = (await counters.get("total"))?.value;
  if (total !== committed || stock !== -2 * committed)
    throw new Error(`checkouts: ${committed} committed, but the total is ${total} and the stock ${stock}`);
  return turns.slice(groups.length);
}

/** The calls that are in flight at the end count too, with the time that they take. */
async function runTurn(clients: readonly Kvorum[], seconds: number, name: string): Promise<CheckoutsTurn> {
  const counts = { committed: 0, failed: 0, runs: 0, slowestMs: 0 };
  const startMs = performance.now();
  let started = 0;
  const work = async (kv: Kvorum): Promise<void> => {
    while (performance.now() < startMs + seconds * 1000) {
      const calledMs = performance.now();
      try {
        await checkOut(kv, `${name}-${started++}`, () => counts.runs++);
        counts.committed += 1;
      } catch (error) {
        if (!KvorumError.is(error, "contention")) throw error;
        counts.failed += 1;
      }
      counts.slowestMs = Math.max(counts.slowestMs, performance.now() - calledMs);
    }
  };
  await Promise.all(
    clients.flatMap((kv) => Array.from({ length: inFlight / clients.length }, () => work(kv))),
  );
  const perSecond = (1000 * counts.committed) / (performance.now() - startMs);
  return { ...counts, clients: clients.length, perSecond };
}

function checkOut(kv: Kvorum, order: string, onRun: () => void): Promise<void> {
  const first = Math.floor(Math.random() * products);
  const second = (first + 1 + Math.floor(Math.random() * (products - 1))) % products;
  return kv.transaction(async (tx) => {
    onRun();
    const stock = tx.at("stock/", counter);
    const take = async (key: string): Promise<void> =>
      stock.put(key, ((await stock.get(key))?.value ?? 0) - 1);
    await Promise.all([take(`${first}`), take(`${second}`)]);
    tx.put(`orders/${order}`, { products: [first, second] });
    tx.put(`shipments/${order}`, "pending");
    tx.increment("total");
  });
}

export function checkoutsReport(
  environment: Environment,
  {
    version,
    shards,
    seconds,
  }: { readonly version: string; readonly shards: number; readonly seconds: number },
  turns: readonly CheckoutsTurn[],
): string {
  const about = [
    ...describeEnvironment(environment),
    `- kvorum ${version} with ${shards} shards on three nodes; ${inFlight} calls in flight; medians of turns of ${seconds} s`,
  ];
  const groups = clientCounts.map((count) => turns.filter(({ clients }) => clients === count));
  const rates = groups.map((own) => own.map(({ perSecond }) => perSecond));
  const rows = groups.map((own, i) => {
    const sum = (field: "committed" | "failed" | "runs"): number =>
      own.reduce((n, turn) => n + turn[field], 0);
    const calls = sum("committed") + sum("failed");
    return [
      `${clientCounts[i]}`,
      formatNumber(median(rates[i] ?? [])),
      formatNumber(medianRatio(rates[i] ?? [], rates[0] ?? []), 2),
      `${formatNumber(sum("failed"))} of ${formatNumber(calls)}`,
      formatNumber(sum("runs") / calls, 2),
      formatNumber(Math.max(...own.map(({ slowestMs }) => slowestMs))),
    ];
  });
  const titles = ["clients", "checkouts/s", "over one client", "failed", "runs per call", "slowest, ms"];
  return `${about.join("\n")}\n\n${markdownTable(
    titles.map((title) => ({ title })),
    rows,
  )}`;
}
