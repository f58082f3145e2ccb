import { type ClientRequest, request } from "node:http";
import { createInterface } from "node:readline";
import { setTimeout as delay } from "node:timers/promises";
import type { Random } from "#runtime";
import type { HttpClient } from "../client/http.ts";
import { until } from "../wait.ts";
import type { CallResult } from "./recorder.ts";

/** The watcher leaves a server that is silent for this long. Servers send a progress event every 5 s. */
const silenceMs = 8_000;
const pauseMs = 100;

export interface WatcherOptions {
  readonly name: string;
  /** Returns the current servers, which are used in turn. Called before each connection. */
  readonly servers: () => readonly HttpClient[];
  readonly prefix: string;
  readonly initial?: boolean;
  /** Cuts each connection at a random time within `withinMs`, possibly in the middle of an event. */
  readonly cut?: { readonly random: Random; readonly withinMs: number };
}

/** An acknowledged change. */
export interface AcknowledgedChange {
  readonly revision: number;
  readonly isDelete: boolean;
}

interface Line {
  readonly type: string;
  readonly token: string;
  readonly key?: string;
  readonly revision?: number;
  readonly code?: string;
  readonly detail?: string;
}

/** A watch client. When its stream breaks, it resumes after the last event through the next server. */
export class Watcher {
  readonly name: string;
  /** The delivered revisions of each key, in order of arrival. */
  readonly delivered: Map<string, number[]> = new Map();
  /** Responses that violate the API contract. */
  readonly violations: string[] = [];
  connections = 0;
  longestToken = 0;
  /** The outcomes of the last connections, for failure messages. */
  readonly #lately: string[] = [];
  readonly #options: WatcherOptions;
  #token: string | undefined;
  #request: ClientRequest | undefined;
  #stopped = false;
  #running: Promise<void> = Promise.resolve();

  constructor(options: WatcherOptions) {
    this.name = options.name;
    this.#options = options;
  }

  /** True after the first event. Every change acknowledged from then on must be delivered. */
  get isOpen(): boolean {
    return this.#token !== undefined;
  }

  /** The number of changes delivered. */
  get changes(): number {
    return [...this.delivered.values()].reduce((sum, revisions) => sum + revisions.length, 0);
  }

  start(): void {
    this.#running = this.#run();
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    this.#request?.destroy();
    await this.#running;
  }

  async #run(): Promise<void> {
    for (let turn = 0; !this.#stopped; turn++) {
      const servers = this.#options.servers();
      const server = servers[turn % servers.length];
      if (server !== undefined) await this.#connect(server);
      await delay(pauseMs);
    }
  }

  #connect({ port }: HttpClient): Promise<void> {
    const { prefix, initial, cut } = this.#options;
    const from = this.#token === undefined ? `initial=${initial === true}` : `from=${this.#token}`;
    const path = `/v1/watch?prefix=${encodeURIComponent(prefix)}&values=false&${from}`;
    const headers = { accept: "application/x-ndjson" };
    return new Promise((resolve) => {
      const outgoing = request({ host: "127.0.0.1", port, path, headers, timeout: silenceMs });
      this.#request = outgoing;
      const timer =
        cut === undefined ? undefined : setTimeout(() => outgoing.destroy(), cut.random.below(cut.withinMs));
      const end = (): void => {
        clearTimeout(timer);
        outgoing.destroy();
        resolve();
      };
      outgoing.on("error", end);
      outgoing.once("timeout", end);
      outgoing.once("close", end);
      outgoing.once("response", (incoming) => {
        incoming.on("error", end);
        const { statusCode = 0, headers } = incoming;
        this.#note(`${port}: ${statusCode} ${headers["kvorum-code"] ?? ""}`);
        if (statusCode === 200) this.connections += 1;
        else if (![429, 503, 504].includes(statusCode))
          this.violations.push(`${this.name}: ${statusCode} to ${path}`);
        const lines = createInterface({ input: incoming });
        lines.on("line", (line) => {
          if (incoming.statusCode === 200 && !outgoing.destroyed) this.#take(line);
        });
        lines.on("error", end);
        lines.once("close", end);
      });
      outgoing.end();
    });
  }

  #note(what: string): void {
    if (this.#lately.push(what) > 5) this.#lately.shift();
  }

  /**
   * Describes a change that has not been delivered yet, or returns undefined if the watcher has caught up.
   */
  describeLag(done: ReadonlyMap<string, readonly AcknowledgedChange[]>): string | undefined {
    for (const [key, changes] of done) {
      const last = changes.reduce((a, b) => (a.revision > b.revision ? a : b));
      const latest = this.delivered.get(key)?.at(-1);
      // A watch that starts from a snapshot never sees a key that was deleted before the snapshot.
      if (latest === undefined && last.isDelete && this.#options.initial === true) continue;
      if ((latest ?? 0) < last.revision)
        return `${this.name} has received ${key} up to ${latest}, not ${last.revision}; last connections: ${this.#lately.join(", ")}; token ${this.#token}`;
    }
    return undefined;
  }

  #take(text: string): void {
    // A truncated line does not count as delivered.
    if (!text.endsWith("}")) return;
    const { type, token, key, revision, code, detail }: Line = JSON.parse(text);
    if (type === "problem") {
      this.#note(`${code}: ${detail}`);
      if (code !== "unavailable") this.violations.push(`${this.name}: ${code}: ${detail}`);
      return;
    }
    this.#token = token;
    this.longestToken = Math.max(this.longestToken, token.length);
    if (key === undefined || revision === undefined) return;
    const before = this.delivered.get(key);
    if (before === undefined) this.delivered.set(key, [revision]);
    else before.push(revision);
  }
}

export function acknowledged(
  results: readonly Pick<CallResult, "key" | "response">[],
): ReadonlyMap<string, readonly AcknowledgedChange[]> {
  const found = new Map<string, AcknowledgedChange[]>();
  for (const { key, response } of results) {
    const isDelete = response.kind === "deleted" && response.deleted;
    if (response.kind !== "put" && !isDelete) continue;
    found.set(key, [...(found.get(key) ?? []), { revision: response.revision, isDelete }]);
  }
  return found;
}

/** Waits until all watchers have received all acknowledged changes. */
export async function untilCaughtUp(
  watchers: readonly Watcher[],
  done: ReadonlyMap<string, readonly AcknowledgedChange[]>,
): Promise<void> {
  await until("all watchers have caught up", () => {
    const lacks = watchers.flatMap((watcher) => watcher.describeLag(done) ?? []);
    if (lacks.length === 0) return true;
    throw new Error(lacks.join("\n"));
  });
}

/**
 * Finds events that were delivered out of order, twice or not at all.
 * @param isFromStart - whether the watcher started before the first change
 */
export function watchViolations(
  { name, delivered, violations }: Pick<Watcher, "name" | "delivered" | "violations">,
  done: ReadonlyMap<string, readonly AcknowledgedChange[]>,
  isFromStart: boolean,
): readonly string[] {
  const found = [...violations];
  for (const [key, revisions] of delivered) {
    const at = revisions.findIndex((revision, i) => i > 0 && revision <= (revisions[i - 1] ?? 0));
    if (at >= 0) found.push(`${name}: ${key}: ${revisions[at]} was delivered after ${revisions[at - 1]}`);
  }
  for (const [key, changes] of done) {
    const seen = new Set(delivered.get(key));
    const first = isFromStart ? 0 : (delivered.get(key)?.[0] ?? Number.POSITIVE_INFINITY);
    const missed = changes
      .map(({ revision }) => revision)
      .filter((revision) => revision >= first && !seen.has(revision));
    if (missed.length > 0) found.push(`${name}: ${key}: never received ${missed.join(", ")}`);
  }
  return found;
}
