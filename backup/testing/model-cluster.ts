import type { ApiType } from "#proto";
import type { Random, VirtualClock } from "#runtime";
import type { Survey } from "../archive/index-changes.ts";
import type { Source } from "../archiver/source.ts";
import { sleep } from "../base/environment.ts";
import { ClusterError } from "../base/errors.ts";
import { partLines } from "./archive-fixture.ts";
import type { State } from "./archive-state.ts";

/** Without a value it is a delete. */
export interface ModelChange {
  readonly keyspace: string;
  readonly key: string;
  readonly value?: string;
  readonly lease?: string;
}

interface ModelKeyspace {
  readonly id: number;
  readonly rows: Map<string, string>;
  readonly log: { readonly time: number; readonly id: string; readonly changes: readonly object[] }[];
  /** The feed has every change above this time; undefined until it is first watched. */
  keptMicros: number | undefined;
}

const tickMs = 125;
const idleProgressMs = 4_000;

/** The source of an archiver as its contract describes it, with every past state, under a virtual clock. */
export class ModelCluster implements Source {
  cluster = "c";
  isDown = false;
  /** The keyspaces with a shard that has no quorum. They serve no feed and no part. */
  readonly unavailable: Set<string> = new Set();
  /** The probability that a request fails, or that a stream breaks at a line. */
  faults = 0;
  /** Characters of transactions that feeds have delivered. */
  delivered = 0;
  /** Progress events without a transaction. Each costs every idle shard of its keyspace a log entry. */
  idleProgress = 0;
  readonly reports: ApiType<"ArchiveReport">[] = [];
  /** Whether placement rejects the reports of archivers. */
  rejectsReports = false;
  baseRequest: number | undefined;
  readonly #states: { readonly micros: number; readonly state: State }[] = [];
  readonly #keyspaces = new Map<string, ModelKeyspace>();
  readonly #clock: VirtualClock;
  readonly #random: Random;
  #lastKeyspace = 0;
  #transactions = 0;
  #raisedMicros = 0;

  constructor(clock: VirtualClock, random: Random) {
    this.#clock = clock;
    this.#random = random;
    this.create("default");
  }

  get names(): readonly string[] {
    return [...this.#keyspaces.keys()];
  }

  /** The times at which the state changed. */
  get times(): readonly number[] {
    return this.#states.map(({ micros }) => micros);
  }

  /** Puts the commit times ahead of the wall clock. Until that reaches them, only the feeds advance them. */
  raise(micros: number): void {
    this.#raisedMicros = this.#clock.wallMicros() + micros;
  }

  get #commitMicros(): number {
    return Math.max(this.#clock.wallMicros(), this.#raisedMicros);
  }

  stateAt(at: number): State {
    return this.#states.findLast(({ micros }) => micros <= at)?.state ?? {};
  }

  create(name: string): void {
    this.#keyspaces.set(name, { id: ++this.#lastKeyspace, rows: new Map(), log: [], keptMicros: undefined });
    this.#record();
  }

  delete(name: string): void {
    this.#keyspaces.delete(name);
    this.#record();
  }

  /** Commits a transaction just after the present, which no feed has reported as resolved. */
  write(changes: readonly ModelChange[]): void {
    const [time, id] = [this.#commitMicros + 1, String(++this.#transactions)];
    for (const [name, { rows, log }] of this.#keyspaces) {
      const own = changes.filter(({ keyspace }) => keyspace === name);
      for (const { key, value, lease } of own) {
        if (value === undefined || lease !== undefined) rows.delete(key);
        else rows.set(key, value);
      }
      const events = own.map(({ keyspace: _, ...change }) => {
        return { type: change.value === undefined ? "delete" : "put", ...change, revision: time };
      });
      if (events.length > 0) log.push({ time, id, changes: events });
    }
    this.#record();
  }

  compact(name: string, untilMicros: number = this.#commitMicros + 1): void {
    const keyspace = this.#keyspaces.get(name);
    if (keyspace !== undefined) keyspace.keptMicros = untilMicros;
  }

  /** Loses one row of each keyspace. */
  recover(): void {
    this.cluster += "+";
    for (const [name, keyspace] of this.#keyspaces) {
      const rows = new Map([...keyspace.rows].slice(1));
      this.#keyspaces.set(name, { ...keyspace, rows, log: [], keptMicros: undefined });
    }
    this.#record();
  }

  async survey(): Promise<Survey> {
    await this.#request();
    const keyspaces = [...this.#keyspaces].map(([name, { id }]) => {
      return { name, id, partition: "range", historyMs: 0 } as const;
    });
    return { cluster: this.cluster, lastKeyspace: this.#lastKeyspace, keyspaces };
  }

  async nowMicros(): Promise<number> {
    await this.#request();
    return this.#clock.wallMicros();
  }

  async report(report: ApiType<"ArchiveReport">): Promise<ApiType<"ArchiveReceipt">> {
    await this.#request();
    if (this.rejectsReports) throw failure("unavailable");
    this.reports.push(report);
    if (report.base_served === this.baseRequest) this.baseRequest = undefined;
    return { id: "model", ...(this.baseRequest === undefined ? {} : { base_request: this.baseRequest }) };
  }

  isRecoveryOf(cluster: string, earlier: string): Promise<boolean> {
    return Promise.resolve(cluster.startsWith(`${earlier}+`));
  }

  async feed(
    name: string,
    afterMicros: number | undefined,
    isHurried: boolean,
  ): Promise<AsyncIterable<readonly string[]>> {
    const keyspace = await this.#find(name);
    keyspace.keptMicros ??= this.#commitMicros;
    return this.#events(name, keyspace, afterMicros ?? this.#commitMicros, isHurried);
  }

  async *#events(
    name: string,
    keyspace: ModelKeyspace,
    startMicros: number,
    isHurried: boolean,
  ): AsyncIterable<readonly string[]> {
    let progressAtMs = 0;
    for (let after = startMicros, time = after; ; time = this.#commitMicros) {
      if (this.#keyspaces.get(name) !== keyspace) throw failure("unavailable");
      if (this.unavailable.has(name)) throw failure("unavailable");
      if (after < (keyspace.keptMicros ?? 0)) throw failure("compacted");
      const burst = keyspace.log.filter((one) => one.time > after && one.time <= time);
      for (const transaction of burst) {
        this.#mayFail();
        const line = JSON.stringify({ type: "transaction", ...transaction });
        this.delivered += line.length;
        yield [line];
      }
      this.#mayFail();
      after = Math.max(after, time);
      if (burst.length > 0 || isHurried || this.#clock.nowMs() >= progressAtMs) {
        progressAtMs = this.#clock.nowMs() + idleProgressMs;
        if (burst.length === 0) this.idleProgress += 1;
        yield [JSON.stringify({ type: "progress", time: after })];
      }
      await sleep(this.#clock, tickMs);
      this.#raisedMicros += 1;
    }
  }

  /** A keyspace has two shards, divided at `m`. */
  async part(name: string, start: string): Promise<AsyncIterable<readonly string[]>> {
    await sleep(this.#clock, tickMs);
    const { rows } = await this.#find(name);
    const own = [...rows].filter(([key]) => key < "m" === (start === ""));
    const head = {
      keyspace: name,
      start,
      end: start === "" ? "6d" : "",
      revision: this.#commitMicros + 1,
    };
    return this.#stream(
      partLines(
        head,
        own.map(([key, value]) => ({ key, value })),
      ),
    );
  }

  async *#stream(lines: readonly string[]): AsyncIterable<readonly string[]> {
    await this.#request();
    for (const line of lines) {
      this.#mayFail();
      yield [line];
    }
  }

  async #find(name: string): Promise<ModelKeyspace> {
    await this.#request();
    const keyspace = this.#keyspaces.get(name);
    if (keyspace === undefined) throw failure("no_such_keyspace");
    if (this.unavailable.has(name)) throw failure("unavailable");
    return keyspace;
  }

  async #request(): Promise<void> {
    await sleep(this.#clock, 1);
    this.#mayFail();
  }

  #mayFail(): void {
    if (this.isDown || this.#random.chance(this.faults)) throw failure("unavailable");
  }

  #record(): void {
    const entries = [...this.#keyspaces].map(([name, { rows }]) => [name, Object.fromEntries(rows)]);
    this.#states.push({ micros: this.#commitMicros + 1, state: Object.fromEntries(entries) });
  }
}

function failure(code: "unavailable" | "compacted" | "no_such_keyspace"): ClusterError {
  return new ClusterError("unavailable", code, { code });
}
