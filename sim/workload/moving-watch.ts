import type { WatchEvent, WatchIntent, WatchListener } from "#router/routing";
import type { Random, VirtualClock } from "#runtime";
import { Violation } from "../checker/violation.ts";
import type { Endpoint } from "../cluster/endpoint.ts";

export interface MovingWatchOptions {
  readonly name: string;
  readonly clock: VirtualClock;
  readonly random: Random;
  readonly endpoints: () => readonly Endpoint[];
  /** The share of connections that the client ends although nothing has failed, and how soon. */
  readonly moves?: { readonly share: number; readonly afterMsMax: number };
}

const startTimeoutMs = 3_000;

/** A watch that moves from router to router, pauses at times, and resumes after its last event. */
export abstract class MovingWatch {
  readonly #options: MovingWatchOptions;
  #token: string | undefined;
  /** Counts connections. Events from all but the latest are ignored. */
  #connection = 0;
  #close: () => void = () => {};
  #stopped = false;
  #neverPauses = false;
  #neverMoves = false;

  constructor(options: MovingWatchOptions) {
    this.#options = options;
  }

  /** @param resume - the last event's token, if there was one */
  protected abstract intentOf(resume: Pick<WatchIntent, "from">): Omit<WatchIntent, "timeoutMs">;
  protected abstract receive(event: WatchEvent): void;

  /** Whether the watch may end as `compacted` now. It then stops. */
  protected acceptsCompaction(): boolean {
    return false;
  }

  get hasStarted(): boolean {
    return this.#connection > 0;
  }

  get isStopped(): boolean {
    return this.#stopped;
  }

  start(delayMsMax = 1000): void {
    this.#reconnect(this.#options.random.below(delayMsMax));
  }

  /** Accepts all events from now on, without pausing the stream. */
  disableBackpressure(): void {
    this.#neverPauses = true;
  }

  /** Keeps the next connection. One that ends before a periodic progress event advances no idle shard. */
  stopMoving(): void {
    this.#neverMoves = true;
  }

  stop(): void {
    this.#stopped = true;
    this.#disconnect();
  }

  #disconnect(): void {
    this.#connection += 1;
    this.#close();
    this.#close = () => {};
  }

  #reconnect(afterMs: number): void {
    this.#disconnect();
    const connection = this.#connection;
    this.#options.clock.after(afterMs, () => {
      if (!this.#stopped && connection === this.#connection) this.#connect(connection);
    });
  }

  #connect(connection: number): void {
    const { endpoints, random, clock, moves = { share: 0.5, afterMsMax: 3000 } } = this.#options;
    const alive = endpoints().filter((endpoint) => endpoint.alive);
    const endpoint = alive[random.below(Math.max(1, alive.length))];
    if (endpoint === undefined) return this.#reconnect(50);
    const isSuperseded = (): boolean => this.#stopped || connection !== this.#connection;
    const next = (): void => {
      if (!isSuperseded()) this.#reconnect(random.below(200));
    };
    const from = this.#token === undefined ? {} : { from: this.#token };
    const intent = { ...this.intentOf(from), timeoutMs: startTimeoutMs };
    endpoint.request<void>(
      ({ router }, done) => router.watch(intent, this.#listener(isSuperseded, done)),
      next,
    );
    if (random.chance(moves.share) && !this.#neverMoves) clock.after(random.below(moves.afterMsMax), next);
  }

  #listener(isSuperseded: () => boolean, done: () => void): WatchListener {
    const { clock, random } = this.#options;
    let resume = (): void => {};
    return {
      started: (watch) => {
        if (isSuperseded()) watch.close();
        else this.#close = () => watch.close();
        resume = () => watch.resume();
      },
      event: (event, token) => {
        if (isSuperseded()) return true;
        this.#token = token;
        this.receive(event);
        if (this.#neverPauses || !random.chance(0.05)) return true;
        clock.after(random.below(300), () => {
          if (!isSuperseded()) resume();
        });
        return false;
      },
      ended: (code, detail) => {
        if (code === "compacted" && this.acceptsCompaction()) this.stop();
        else if (code !== "unavailable" && code !== "timeout" && code !== "too_busy")
          throw new Violation("watches can resume", `${this.#options.name}: ${code}: ${detail}`);
        done();
      },
    };
  }
}
