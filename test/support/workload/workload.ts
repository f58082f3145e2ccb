import { setTimeout as delay } from "node:timers/promises";
import { type Random, seededRandom } from "#runtime";
import type { Operation } from "#sim/checker";
import type { HttpClient } from "../client/http.ts";
import { type CallLimits, type CallResult, type PlainCall, Recorder } from "./recorder.ts";

export interface WorkloadOptions {
  /**
   * - `mixed`, the default: blind and conditional puts, deletes and all kinds of read on a few shared keys,
   *   through the servers in turn. The contention gives the linearizability checker the most to find.
   * - `readAfterWrite`: each client writes its own keys through one server and reads them through the next.
   *   The keys reach every shard, and no request waits for another client's, so the latencies are the
   *   cluster's.
   */
  readonly pattern?: "mixed" | "readAfterWrite";
  /** Returns the servers that may be used now. Called before each request. */
  readonly servers: () => readonly HttpClient[];
  readonly recorder?: Recorder;
  readonly clients?: number;
  readonly keys?: number;
  /** Keeps the keys of different workloads apart. */
  readonly prefix?: string;
  /** The mean pause after each call, which bounds the load on any machine. */
  readonly pauseMs?: number;
  readonly limits?: CallLimits;
  readonly seed?: number | string;
}

export interface Audit {
  readonly acknowledged: number;
  readonly failed: number;
  /** Keys whose final revision is below that of an acknowledged write. */
  readonly lost: number;
  /** Linearizable reads that missed a write which was acknowledged before they started. */
  readonly staleReads: number;
}

const writesPerKey = 10;

/** Closed-loop clients whose calls are recorded as a history. The tests and the benchmarks both use it. */
export class Workload {
  readonly recorder: Recorder;
  /** Raw responses are dropped, to bound the memory of a long run. */
  readonly results: Omit<CallResult, "reply">[] = [];
  readonly #options: WorkloadOptions;
  readonly #keys: readonly string[];
  /** The highest revision seen for each key. Conditions use it, so that some hold and some fail. */
  readonly #revisions = new Map<string, number>();
  #stopped = false;
  #running: Promise<unknown> = Promise.resolve();

  constructor(options: WorkloadOptions) {
    this.#options = options;
    this.recorder = options.recorder ?? new Recorder();
    const { keys = 32, prefix = "load" } = options;
    this.#keys = Array.from({ length: keys }, (_, i) => `${prefix}/${i}`);
  }

  start(): void {
    const { pattern = "mixed", clients = 12, seed = 1 } = this.#options;
    const random = seededRandom(seed);
    const loops = Array.from({ length: clients }, (_, i) =>
      pattern === "mixed" ? this.#client(i, random.fork(`client ${i}`)) : this.#readAfterWrite(i),
    );
    this.#running = Promise.all(loops);
  }

  /** Resolves once no call is in flight. */
  async stop(): Promise<void> {
    this.#stopped = true;
    await this.#running;
  }

  /** The number of successful calls since `fromMs`. */
  succeeded(fromMs = 0): number {
    return this.results.filter(({ code, startMs }) => startMs >= fromMs && isSuccess(code)).length;
  }

  /** Counts the failed calls by server and error. */
  failures(fromMs = 0): Readonly<Record<string, number>> {
    const counts: Record<string, number> = {};
    for (const { server, code, why, response, startMs } of this.results) {
      if (isSuccess(code) || startMs < fromMs) continue;
      const what = `${server}: ${why ?? code}, ${response.kind}`;
      counts[what] = (counts[what] ?? 0) + 1;
    }
    return counts;
  }

  /**
   * Reads every key again after `stop`, and counts what went wrong. Only for `readAfterWrite`, which never
   * deletes.
   * @param report - receives the counts and every violation that the checker finds
   * @throws Error if a key cannot be read
   */
  async audit(report: (line: string) => void): Promise<Audit> {
    const { history, acknowledged } = this.recorder;
    const firstFinalRead = history.operations.length;
    await this.recorder.readAll(this.#options.servers());
    const unread = history.operations
      .slice(firstFinalRead)
      .find(({ response }) => response?.kind === "noResponse");
    if (unread !== undefined) throw new Error(`the final read of ${unread.key} failed`);
    const stale = history.registers.flatMap((key) => staleReadsIn(history.of(key)));
    const lost = new Set(stale.filter(({ id }) => id >= firstFinalRead).map(({ key }) => key)).size;
    const staleReads = stale.filter(({ id }) => id < firstFinalRead).length;
    const failed = this.results.length - this.succeeded();
    report(
      `${acknowledged} writes acknowledged, ${lost} lost, ${staleReads} stale reads, ${failed} requests failed`,
    );
    for (const violation of this.recorder.verdict()) report(`VIOLATION: ${violation}`);
    return { acknowledged, failed, lost, staleReads };
  }

  /** The writer and the reader each keep their server until it fails to respond. */
  async #readAfterWrite(number: number): Promise<void> {
    const { servers, prefix = "load", pauseMs = 10, limits } = this.#options;
    const serverIndex = { put: number, get: number + 1 };
    for (let round = 0; !this.#stopped; round++) {
      const key = `${prefix}/${number}/${Math.floor(round / writesPerKey)}`;
      for (const call of [{ kind: "put", value: this.recorder.newValue() }, { kind: "get" }] as const) {
        const choices = servers();
        const server = choices[serverIndex[call.kind] % choices.length];
        if (server === undefined) throw new Error("the workload has no servers");
        const results = await this.recorder.call(server, `c${number + 1}`, key, call, limits);
        this.#learn(results);
        if (results.code === "none") serverIndex[call.kind] += 1;
        await delay(pauseMs);
      }
    }
  }

  async #client(number: number, random: Random): Promise<void> {
    const { servers, pauseMs = 10, limits } = this.#options;
    const clientName = `c${number + 1}`;
    for (let turn = number; !this.#stopped; turn++) {
      const choices = servers();
      const server = choices[turn % choices.length];
      const key = this.#keys[random.below(this.#keys.length)] ?? "";
      if (server !== undefined) {
        const results = await this.recorder.call(server, clientName, key, this.#draw(random, key), limits);
        this.#learn(results);
      }
      await delay(random.below(2 * pauseMs + 1));
    }
  }

  #draw(random: Random, key: string): PlainCall {
    const known = this.#revisions.get(key) ?? 0;
    const draw = random.below(100);
    if (draw < 40) return { kind: "put", value: this.recorder.newValue() };
    if (draw < 50) return { kind: "put", value: this.recorder.newValue(), condition: { match: [known] } };
    if (draw < 55) return { kind: "put", value: this.recorder.newValue(), condition: { noneMatch: "any" } };
    if (draw < 62) return { kind: "delete" };
    if (draw < 65) return { kind: "delete", condition: { match: "any" } };
    if (draw < 90) return { kind: "get" };
    if (draw < 94) return { kind: "leaderGet" };
    return { kind: "staleGet", ...(random.chance(0.5) && known > 0 ? { minRevision: known } : {}) };
  }

  #learn({ reply: _, ...result }: CallResult): void {
    this.results.push(result);
    const { response, key } = result;
    if (response.kind !== "put" && response.kind !== "found" && response.kind !== "conditionFailed") return;
    if (response.revision > (this.#revisions.get(key) ?? 0)) this.#revisions.set(key, response.revision);
  }
}

/** @param operations - on one key that is never deleted */
function staleReadsIn(operations: readonly Operation[]): readonly Operation[] {
  return operations.filter(({ response: read, called }) => {
    if (read?.kind !== "found" && read?.kind !== "absent") return false;
    const revision = read.kind === "found" ? read.revision : 0;
    return operations.some(
      ({ response, returned }) =>
        response?.kind === "put" &&
        response.revision > revision &&
        returned !== undefined &&
        returned.order < called.order,
    );
  });
}

/** A failed condition and an absent key are normal results. */
export function isSuccess(code: string | undefined): boolean {
  return code === undefined || code === "precondition_failed" || code === "not_found";
}
