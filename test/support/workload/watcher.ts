import { type ClientRequest, request } from "node:http";
import { createInterface } from "node:readline";
import { setTimeout as delay } from "node:timers/promises";
import type { Random } from "#runtime";
import type { HttpClient } from "../client/http.ts";
import { until } from "../wait.ts";
import type { Told } from "./recorder.ts";

/** A server that says nothing for so long is left, ms: there is a progress every 5 s. */
const silenceMs = 8_000;
const pauseMs = 100;

export interface WatcherOptions {
  readonly name: string;
  /** Asked before each connection; they take turns. */
  readonly servers: () => readonly HttpClient[];
  readonly prefix: string;
  readonly initial?: boolean;
  /** Connections are cut after up to so long, ms, in the middle of whatever comes. */
  readonly cut?: { readonly random: Random; readonly withinMs: number };
}

/** A change that somebody was told of as done. */
export interface Done {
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

/** A client that watches without end: when a stream breaks off it goes on at the next server, behind the last event. */
export class Watcher {
  readonly name: string;
  /** Revisions by key, as they were told. */
  readonly told: Map<string, number[]> = new Map();
  /** Answers that must not be. */
  readonly wrong: string[] = [];
  connections = 0;
  longestToken = 0;
  /** How the last connections went, for failures. */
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

  /** Something has been told: all that is acknowledged from now on will be. */
  get isOpen(): boolean {
    return this.#token !== undefined;
  }

  /** How many it was told of. */
  get changes(): number {
    return [...this.told.values()].reduce((sum, revisions) => sum + revisions.length, 0);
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
          this.wrong.push(`${this.name}: ${statusCode} to ${path}`);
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

  /** Undefined: it has heard of all that was done. */
  lackOf(done: ReadonlyMap<string, readonly Done[]>): string | undefined {
    for (const [key, changes] of done) {
      const last = changes.reduce((a, b) => (a.revision > b.revision ? a : b));
      const told = this.told.get(key)?.at(-1);
      // Who begins with the keys as they are never hears of one that had gone by then.
      if (told === undefined && last.isDelete && this.#options.initial === true) continue;
      if ((told ?? 0) < last.revision)
        return `${this.name} has heard of ${key} up to ${told}, not ${last.revision}; lately ${this.#lately.join(", ")}; token ${this.#token}`;
    }
    return undefined;
  }

  #take(text: string): void {
    // A line that was cut off was not told.
    if (!text.endsWith("}")) return;
    const { type, token, key, revision, code, detail }: Line = JSON.parse(text);
    if (type === "problem") {
      this.#note(`${code}: ${detail}`);
      if (code !== "unavailable") this.wrong.push(`${this.name}: ${code}: ${detail}`);
      return;
    }
    this.#token = token;
    this.longestToken = Math.max(this.longestToken, token.length);
    if (key === undefined || revision === undefined) return;
    const before = this.told.get(key);
    if (before === undefined) this.told.set(key, [revision]);
    else before.push(revision);
  }
}

export function acknowledged(
  told: readonly Pick<Told, "key" | "answer">[],
): ReadonlyMap<string, readonly Done[]> {
  const found = new Map<string, Done[]>();
  for (const { key, answer } of told) {
    const isDelete = answer.kind === "deleted" && answer.deleted;
    if (answer.kind !== "put" && !isDelete) continue;
    found.set(key, [...(found.get(key) ?? []), { revision: answer.revision, isDelete }]);
  }
  return found;
}

/** All watchers have heard of all that was done. */
export async function untilLevel(
  watchers: readonly Watcher[],
  done: ReadonlyMap<string, readonly Done[]>,
): Promise<void> {
  await until("all watchers are level", () => {
    const lacks = watchers.flatMap((watcher) => watcher.lackOf(done) ?? []);
    if (lacks.length === 0) return true;
    throw new Error(lacks.join("\n"));
  });
}

/**
 * What watchers must not have been told, or not have missed.
 * @param isWhole - it watched from before the first change on; else from some moment on
 */
export function complaints(
  { name, told, wrong }: Pick<Watcher, "name" | "told" | "wrong">,
  done: ReadonlyMap<string, readonly Done[]>,
  isWhole: boolean,
): readonly string[] {
  const found = [...wrong];
  for (const [key, revisions] of told) {
    const at = revisions.findIndex((revision, i) => i > 0 && revision <= (revisions[i - 1] ?? 0));
    if (at >= 0) found.push(`${name}: ${key}: ${revisions[at]} was told behind ${revisions[at - 1]}`);
  }
  for (const [key, changes] of done) {
    const heard = new Set(told.get(key));
    const first = isWhole ? 0 : (told.get(key)?.[0] ?? Number.POSITIVE_INFINITY);
    const missed = changes
      .map(({ revision }) => revision)
      .filter((revision) => revision >= first && !heard.has(revision));
    if (missed.length > 0) found.push(`${name}: ${key}: never heard of ${missed.join(", ")}`);
  }
  return found;
}
