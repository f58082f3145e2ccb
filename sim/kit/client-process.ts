import { Kvorum, type KvorumOptions, type Seams } from "#client";
import type { Cluster } from "./test-cluster.ts";
import type { TestCluster } from "./types.ts";

export interface ProcessOptions extends Omit<KvorumOptions, "fetch" | "seams"> {
  /** The client of another release. */
  readonly Client?: typeof Kvorum;
  /** Its wall clock minus the cluster's. */
  readonly skewMs?: number;
  /** The speed of its monotonic clock, relative to the cluster's. Default: 1. */
  readonly clockRate?: number;
  /** Replaces the body of each transaction, to inject a bug. */
  readonly rewrite?: (body: string) => string;
}

/** A request of a process, and its response once that has arrived. */
export interface Exchange {
  readonly what: string;
  readonly body: string;
  succeeded?: boolean;
}

/** An application's process with one client, which a test can kill and pause. */
export class ClientProcess {
  readonly kv: Kvorum;
  readonly requests: Exchange[] = [];
  readonly warnings: string[] = [];
  /** Called before each request is sent, so that a test can pause the process at that point. */
  beforeRequest: (request: Exchange) => void = () => {};
  /** The responses to the requests that this accepts are lost, although the cluster has served them. */
  losesResponse: (request: Exchange) => boolean = () => false;
  /** Its wall clock minus the cluster's. A test may step it. */
  skewMs: number;
  readonly #clockRate: number;
  /** For each pending timer, a function that sets it again. */
  readonly #timers = new Set<() => void>();
  readonly #seams: Seams;
  readonly #death = new AbortController();
  #pause: { readonly sinceMs: number; readonly waiters: (() => void)[] } | undefined;
  /** How far the monotonic clock has fallen behind in pauses, less how far blocks have advanced it. */
  #lagMs = 0;

  constructor(
    cluster: TestCluster,
    { Client = Kvorum, skewMs = 0, clockRate = 1, rewrite = (body) => body, ...options }: ProcessOptions = {},
  ) {
    this.skewMs = skewMs;
    this.#clockRate = clockRate;
    const world = (cluster as Cluster).clientSeams();
    this.#seams = { ...world.seams, fetch: world.fetch } as Seams;
    const send: Seams["fetch"] = async (url, init) => {
      const { pathname } = new URL(url);
      const isTxn = pathname.endsWith("/txn");
      const body = isTxn ? rewrite(`${init.body}`) : "";
      const request: Exchange = { what: `${init.method} ${decodeURIComponent(pathname)}`, body };
      this.beforeRequest(request);
      await this.#running();
      this.requests.push(request);
      const signal = AbortSignal.any([this.#death.signal, ...(init.signal ? [init.signal] : [])]);
      try {
        const response = await this.#seams.fetch(url, { ...init, ...(isTxn && { body }), signal });
        if (isTxn && response.ok) request.succeeded = /"succeeded":true/.test(await response.clone().text());
        if (this.losesResponse(request)) throw new TypeError("fetch failed");
        return response;
      } finally {
        await this.#running();
      }
    };
    const seams: Partial<Seams> = {
      ...world.seams,
      nowMs: () => this.#nowMs(),
      wallMs: () => this.#seams.wallMs() + this.skewMs,
      after: (delayMs, run, isAwaited) => this.#after(delayMs, run, isAwaited),
      // A dead process would never report the end of its callback or its worker.
      onCallback: undefined,
      workers: undefined,
      warn: (message) => this.warnings.push(message),
    };
    this.kv = new Client({
      urls: cluster.nodes.map(({ url }) => url),
      batching: false,
      ...options,
      fetch: send,
      seams,
    });
  }

  get isAlive(): boolean {
    return !this.#death.signal.aborted;
  }

  /** Closes its connections. None of its timers, requests or responses has any further effect. */
  kill(): void {
    this.#death.abort();
  }

  /**
   * Holds its timers, requests and responses. Its monotonic clock stops too, as in a suspended virtual
   * machine, so it cannot tell afterwards that a TTL has ended.
   */
  pause(): void {
    this.#pause ??= { sinceMs: this.#seams.nowMs(), waiters: [] };
  }

  resume(): void {
    const pause = this.#pause;
    if (pause === undefined) return;
    this.#lagMs += this.#seams.nowMs() - pause.sinceMs;
    this.#pause = undefined;
    for (const waiter of pause.waiters) waiter();
  }

  /** Does to its monotonic clock and timers what blocking the event loop would. No time passes elsewhere. */
  block(ms: number): void {
    this.#lagMs -= ms / this.#clockRate;
    for (const set of this.#timers) set();
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.#after(ms, resolve));
  }

  #nowMs(): number {
    return this.#clockRate * ((this.#pause?.sinceMs ?? this.#seams.nowMs()) - this.#lagMs);
  }

  #running(): Promise<void> {
    return new Promise((resolve) => this.#whenRunning(resolve));
  }

  #whenRunning(run: () => void): void {
    if (!this.isAlive) return;
    if (this.#pause === undefined) run();
    else this.#pause.waiters.push(() => this.#whenRunning(run));
  }

  #after(delayMs: number, run: () => void, isAwaited = false): () => void {
    const atMs = this.#nowMs() + delayMs;
    let cancel = (): void => {};
    const fire = (): void => {
      if (!this.#timers.has(set)) return;
      if (this.#nowMs() < atMs - 0.01) return set();
      this.#timers.delete(set);
      run();
    };
    const set = (): void => {
      cancel();
      const leftMs = Math.max(0, atMs - this.#nowMs()) / this.#clockRate;
      cancel = this.#seams.after(leftMs, () => this.#whenRunning(fire), isAwaited);
    };
    this.#timers.add(set);
    set();
    return () => {
      this.#timers.delete(set);
      cancel();
    };
  }
}
