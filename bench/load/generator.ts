/**
 * Closed-loop load: each connection sends its next request when it gets the previous response. With
 * `perSecond`, the loop is open.
 * @module
 */
import { type Random, seededRandom } from "#runtime";
import { Histogram } from "../report/histogram.ts";
import { Connection, type Tls } from "./connection.ts";
import { drawOperation, KeyChooser, type Mix, mixes, type Operation, type Workload } from "./mixes.ts";
import {
  type Access,
  Corpus,
  type HostPort,
  isSuccess,
  keyName,
  type RequestKind,
  RequestTemplate,
  type System,
} from "./requests.ts";

export interface LoadSpec {
  readonly system: System;
  /** "fill" writes every key once. */
  readonly workload: Workload | "long-scan" | "fill";
  /** Connections are spread over them evenly. */
  readonly hosts: readonly HostPort[];
  readonly connections: number;
  readonly keys: number;
  /** The number of the first inserted key. At most `newKeysMax` are inserted. Defaults to `keys`. */
  readonly newKeysFrom?: number;
  readonly valueBytes: number;
  readonly seed: string;
  readonly access?: Access;
  /** Enables HTTPS. */
  readonly tls?: Tls;
  /** The pause between a response and the connection's next request. Defaults to 0. */
  readonly pauseMs?: number;
  /**
   * The requests of all connections fall due at random times with this mean rate, whatever the responses. The
   * latency of one that has to wait for its connection counts from when it was due.
   */
  readonly perSecond?: number;
}

/** Counts since the last `reset`. */
export interface LoadCount {
  readonly operations: number;
  /** Requests that got an error, a wrong value or no response. */
  readonly failures: number;
  readonly lastFailure: string;
  readonly elapsedMs: number;
  readonly latencies: Histogram;
}

/** More than one measurement inserts. Beyond this, inserted keys are overwritten. */
export const newKeysMax = 20_000;
const reconnectMs = 50;
/** Ends the run against a server that returns only errors. */
const failuresInARowMax = 10_000;

export class Generator {
  readonly spec: LoadSpec;
  readonly corpus: Corpus;
  readonly mix: Mix;
  readonly #chooser: KeyChooser;
  readonly #workers: readonly Worker[];
  readonly #finished: Promise<void>;
  #finish: () => void = () => {};
  #fail: (error: Error) => void = () => {};
  #open = 0;
  #latencies: Histogram = new Histogram();
  #sinceMs = 0;
  #failures = 0;
  #failuresInARow = 0;
  #lastFailure = "";
  #nextFill = 0;
  #nextInsert = 0;
  #inserted = 0;
  #filled = 0;

  constructor(spec: LoadSpec) {
    this.spec = spec;
    const { system, workload, keys, valueBytes, hosts, connections, newKeysFrom = keys } = spec;
    this.mix = mixes[workload === "fill" ? "put" : workload];
    this.#chooser = new KeyChooser(this.mix, keys);
    const news = this.mix.other?.inserts === true ? newKeysMax : 0;
    const names = Array.from({ length: keys + news }, (_, at) =>
      keyName(at < keys ? at : newKeysFrom + at - keys),
    );
    this.corpus = new Corpus(system, names, valueBytes, seededRandom("values"));
    this.#finished = new Promise((resolve, reject) => {
      this.#finish = resolve;
      this.#fail = reject;
    });
    const random = seededRandom(spec.seed);
    this.#workers = Array.from({ length: connections }, (_, at) => {
      const host = hosts[at % hosts.length];
      if (host === undefined) throw new RangeError("a load needs hosts");
      return new Worker(this, host, random.fork(`connection ${at}`));
    });
  }

  /** Opens all connections. The load starts when all are open. */
  start(): void {
    for (const worker of this.#workers) worker.connect();
  }

  /** Resolves when "fill" has written every key, and rejects after too many consecutive failures. */
  get finished(): Promise<void> {
    return this.#finished;
  }

  reset(): void {
    this.#latencies = new Histogram();
    this.#failures = 0;
    this.#sinceMs = performance.now();
  }

  count(): LoadCount {
    return {
      operations: this.#latencies.total,
      failures: this.#failures,
      lastFailure: this.#lastFailure,
      elapsedMs: performance.now() - this.#sinceMs,
      latencies: this.#latencies,
    };
  }

  stop(): void {
    for (const worker of this.#workers) worker.stop();
    this.#finish();
  }

  /**
   * @internal Called for a worker's first connection only. After a reconnect the worker resumes by itself.
   */
  onOpen(): void {
    if (++this.#open < this.#workers.length) return;
    this.reset();
    for (const worker of this.#workers) worker.schedule();
  }

  /**
   * @internal
   * @returns the operation's key, or undefined if none is left
   */
  nextKey(operation: Operation, random: Random): number | undefined {
    const { workload, keys } = this.spec;
    if (workload === "fill") return this.#nextFill < keys ? this.#nextFill++ : undefined;
    if (operation.inserts === true) return keys + (this.#nextInsert++ % newKeysMax);
    // Each connection may have one insert still in flight.
    const there = Math.min(newKeysMax, this.#inserted) - this.#workers.length;
    return this.#chooser.draw(random, Math.max(0, there));
  }

  /** @internal */
  onDone(operation: Operation, us: number): void {
    if (operation.inserts === true) this.#inserted += 1;
    this.#latencies.record(us);
    this.#failuresInARow = 0;
    if (this.spec.workload === "fill" && ++this.#filled === this.spec.keys) this.stop();
  }

  /** @internal */
  onFailure(reason: string): void {
    this.#failures++;
    this.#lastFailure = reason;
    if (++this.#failuresInARow < failuresInARowMax) return;
    this.#fail(new Error(`${failuresInARowMax} failures in a row; last failure: ${reason}`));
    for (const worker of this.#workers) worker.stop();
  }
}

class Worker {
  readonly #generator: Generator;
  readonly #host: HostPort;
  readonly #random: Random;
  readonly #templates = new Map<RequestKind, RequestTemplate>();
  #connection: Connection | undefined;
  #timer: NodeJS.Timeout | undefined;
  #wasOpen = false;
  #stopped = false;
  #operation: Operation;
  /** The index of the operation's request in flight. */
  #step = 0;
  #key = 0;
  #sentMs = 0;
  /** In an open loop: when the latest request was due. */
  #dueMs: number | undefined;

  constructor(generator: Generator, host: HostPort, random: Random) {
    this.#generator = generator;
    this.#host = host;
    this.#random = random;
    const { mix, spec, corpus } = generator;
    this.#operation = mix.common;
    for (const kind of [mix.common, mix.other].flatMap((operation) => operation?.requests ?? []))
      this.#templates.set(kind, new RequestTemplate(spec.system, kind, host, corpus, spec.access));
  }

  connect(): void {
    const events = {
      onOpen: () => this.#onOpen(),
      onResponse: (status: number, body: Uint8Array) => this.#onResponse(status, body),
      onLost: (reason: string) => this.#onLost(reason),
    };
    this.#connection = new Connection(this.#host, events, this.#generator.spec.tls);
  }

  /** Sends the next request when it is due. */
  schedule(): void {
    const { perSecond, connections } = this.#generator.spec;
    if (perSecond === undefined) return this.#next();
    const nowMs = performance.now();
    const gaps = -Math.log((1 + this.#random.below(2 ** 30)) / 2 ** 30);
    this.#dueMs = (this.#dueMs ?? nowMs) + (gaps * 1000 * connections) / perSecond;
    if (this.#dueMs <= nowMs) this.#next(this.#dueMs);
    else this.#timer = setTimeout(() => this.#next(), this.#dueMs - nowMs);
  }

  #next(dueMs?: number): void {
    this.#operation = drawOperation(this.#generator.mix, this.#random);
    const key = this.#generator.nextKey(this.#operation, this.#random);
    if (key === undefined) return;
    this.#key = key;
    this.#step = 0;
    this.#sentMs = dueMs ?? performance.now();
    this.#send();
  }

  stop(): void {
    this.#stopped = true;
    clearTimeout(this.#timer);
    this.#connection?.close();
  }

  #send(): void {
    if (this.#stopped) return;
    const number = this.#random.below(this.#generator.corpus.valueCount);
    const request = this.#templates.get(this.#kind)?.fill(this.#key, number);
    if (request !== undefined) this.#connection?.send(request);
  }

  get #kind(): RequestKind {
    return this.#operation.requests[this.#step] ?? "get";
  }

  #onOpen(): void {
    // Resend the request that was in flight, because "fill" must not skip a key.
    if (this.#wasOpen) this.#send();
    else {
      this.#wasOpen = true;
      this.#generator.onOpen();
    }
  }

  #onResponse(status: number, body: Uint8Array): void {
    const { corpus, spec } = this.#generator;
    if (!isSuccess(this.#kind, status, body.length, corpus.valueLength)) {
      this.#generator.onFailure(`status ${status}: ${Buffer.from(body).toString("utf8", 0, 300)}`);
      if (spec.workload === "fill") this.#send();
      else this.schedule();
      return;
    }
    this.#step += 1;
    if (this.#step < this.#operation.requests.length) return this.#send();
    this.#generator.onDone(this.#operation, (performance.now() - this.#sentMs) * 1000);
    if (spec.pauseMs === undefined) this.schedule();
    else this.#timer = setTimeout(() => this.schedule(), spec.pauseMs);
  }

  #onLost(reason: string): void {
    if (this.#stopped) return;
    this.#generator.onFailure(`${this.#host.host}:${this.#host.port}: ${reason}`);
    this.#timer = setTimeout(() => this.connect(), reconnectMs);
  }
}
