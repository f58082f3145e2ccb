/** The cost of many watchers on one node: memory, CPU and delivery latency. @module */
import { Agent, get, type IncomingMessage, request } from "node:http";
import { setTimeout as delay } from "node:timers/promises";
import type { HostPort } from "../load/requests.ts";
import { Histogram } from "../report/histogram.ts";
import { type Column, formatNumber, markdownTable } from "../report/table.ts";
import { Admin } from "../servers/admin.ts";
import type { Kvorum } from "../servers/kvorum.ts";
import { cpuUs, residentBytes } from "../servers/proc.ts";

export interface WatchersOptions {
  /** All connect to the first node. */
  readonly watchers: number;
  /** Per measurement. */
  readonly measureMs: number;
  readonly log: (line: string) => void;
}

/** The result for one write pattern. */
export interface WatchersSample {
  readonly name: string;
  readonly writesPerSecond: number;
  readonly eventsPerSecond: number;
  /** CPU use of the watchers' node, in percent of one core. */
  readonly nodePercent: number;
  /** Write latency. */
  readonly writes: Histogram;
  /** From sending a write until each watcher receives its event. */
  readonly latency: Histogram;
}

export interface WatchersResult {
  readonly watchers: number;
  readonly bytesPerWatcher: number;
  readonly samples: readonly WatchersSample[];
}

/** Lets the JIT and buffer sizes settle. */
const settleMs = 3_000;
const openAtOnce = 50;

/** Each client watches a private prefix and a shared one. */
export async function measureWatchers(kvorum: Kvorum, options: WatchersOptions): Promise<WatchersResult> {
  const { watchers, measureMs, log } = options;
  const [host] = kvorum.hosts;
  const node = (await new Admin(kvorum).nodes()).find(({ name }) => name === "n1");
  const pid = node?.pid;
  if (host === undefined || typeof pid !== "number") throw new Error("there is no node n1");
  const clients = new Watchers(host);
  try {
    await clients.open(Math.min(watchers, openAtOnce), 0);
    await delay(settleMs);
    const before = residentBytes(pid);
    const first = clients.size;
    await clients.open(watchers - first, first);
    await delay(settleMs);
    const bytesPerWatcher = (residentBytes(pid) - before) / (watchers - first);
    log(`${watchers} watchers; ${Math.round(bytesPerWatcher / 1024)} KiB each`);
    const samples: WatchersSample[] = [];
    const writes = [
      { name: "no writes", perSecond: 0, keyOf: () => "" },
      {
        name: "writes to keys with one watcher",
        perSecond: 200,
        keyOf: (n: number) => `own/${n % watchers}/k`,
      },
      { name: "writes to a key that all watch", perSecond: 5, keyOf: () => "all/k" },
    ];
    for (const { name, perSecond, keyOf } of writes) {
      clients.latency = new Histogram();
      clients.writes = new Histogram();
      const cpuBeforeUs = cpuUs([pid]);
      const startedMs = performance.now();
      const written = await clients.write(perSecond, measureMs, keyOf);
      const ms = performance.now() - startedMs;
      const { latency, writes } = clients;
      const sample = {
        name,
        writesPerSecond: (written / ms) * 1000,
        eventsPerSecond: (latency.total / ms) * 1000,
        nodePercent: (cpuUs([pid]) - cpuBeforeUs) / ms / 10,
        writes,
        latency,
      };
      log(
        `${name}: ${sample.nodePercent.toFixed(1)} % of a core, ${sample.eventsPerSecond.toFixed(0)} events/s`,
      );
      samples.push(sample);
    }
    return { watchers, bytesPerWatcher, samples };
  } finally {
    clients.close();
  }
}

/** The watchers and their writer. Each value is the time at which it was sent. */
class Watchers {
  latency: Histogram = new Histogram();
  writes: Histogram = new Histogram();
  readonly #host: HostPort;
  readonly #streams: IncomingMessage[] = [];
  readonly #agent = new Agent({ keepAlive: true });

  constructor(host: HostPort) {
    this.#host = host;
  }

  get size(): number {
    return this.#streams.length;
  }

  async open(count: number, from: number): Promise<void> {
    for (let i = 0; i < count; i += openAtOnce) {
      const some = Array.from({ length: Math.min(openAtOnce, count - i) }, (_, at) =>
        this.#watch(from + i + at),
      );
      this.#streams.push(...(await Promise.all(some)));
    }
  }

  #watch(number: number): Promise<IncomingMessage> {
    const path = `/v1/watch?prefix=own/${number}/&prefix=all/`;
    const headers = { accept: "application/x-ndjson" };
    return new Promise((resolve, reject) => {
      get({ ...this.#host, path, headers, agent: false }, (stream) => {
        if (stream.statusCode !== 200) reject(new Error(`GET ${path}: ${stream.statusCode}`));
        stream.setEncoding("latin1");
        stream.on("data", (text: string) => this.#onData(text));
        stream.on("error", () => {});
        resolve(stream);
      }).once("error", reject);
    });
  }

  #onData(text: string): void {
    for (const [, sentMs] of text.matchAll(/"value":"([\d.]+)"/g))
      this.latency.record((performance.now() - Number(sentMs)) * 1000);
  }

  /** @returns how many writes were sent */
  async write(perSecond: number, ms: number, keyOf: (n: number) => string): Promise<number> {
    const endMs = performance.now() + ms;
    const startMs = performance.now();
    let sent = 0;
    while (performance.now() < endMs) {
      const due = ((performance.now() - startMs) * perSecond) / 1000;
      for (; sent < due; sent++) this.#put(keyOf(sent));
      await delay(perSecond === 0 ? ms : 5);
    }
    return sent;
  }

  #put(key: string): void {
    const path = `/v1/kv/${key}`;
    const sentMs = performance.now();
    const outgoing = request({ ...this.#host, method: "PUT", path, agent: this.#agent }, (response) => {
      response.resume();
      this.writes.record((performance.now() - sentMs) * 1000);
    });
    outgoing.on("error", () => {});
    outgoing.end(sentMs.toFixed(3));
  }

  close(): void {
    for (const stream of this.#streams) stream.destroy();
    this.#agent.destroy();
  }
}

const columns: readonly Column[] = [
  { title: "load", align: "left" },
  { title: "events/s" },
  { title: "delivery p50 / p99 ms" },
  { title: "% of a core" },
];

export function watchersReport({ samples, bytesPerWatcher }: WatchersResult): string {
  const rows = samples.map(({ name, eventsPerSecond, latency, nodePercent }) => [
    name,
    formatNumber(eventsPerSecond),
    [0.5, 0.99].map((share) => formatNumber(latency.quantileUs(share) / 1000)).join(" / "),
    formatNumber(nodePercent),
  ]);
  return `${markdownTable(columns, rows)}\n\nA watcher takes ${formatNumber(bytesPerWatcher / 1024)} KiB of the node's memory.`;
}
