import { setTimeout as delay } from "node:timers/promises";
import { type HttpClient, header } from "../client/http.ts";
import { until } from "../wait.ts";
import { type CallLimits, Recorder } from "./recorder.ts";

/** Finds one key of every shard by writing keys. */
export async function keyPerShard(
  client: HttpClient,
  shards: readonly number[],
): Promise<ReadonlyMap<number, string>> {
  const found = new Map<number, string>();
  for (let i = 0; found.size < shards.length; i++) {
    if (i > 5000) throw new Error(`no key found for each of the shards ${shards.join(" ")}`);
    const key = `probe/${i}`;
    const reply = await client.call("PUT", `/v1/kv/${key}`, { body: "first" });
    const shard = Number(header(reply, "kvorum-shard"));
    if (reply.status !== 200 || !shards.includes(shard)) {
      throw new Error(`PUT ${key}: ${reply.status}, shard ${shard}: ${reply.body.toString()}`);
    }
    if (!found.has(shard)) found.set(shard, key);
  }
  return found;
}

export interface ProbeOptions {
  readonly keys: ReadonlyMap<number, string>;
  /** Returns the servers that may be used now. Called before each write. */
  readonly servers: () => readonly HttpClient[];
  readonly recorder?: Recorder;
  readonly pauseMs?: number;
  readonly limits?: CallLimits;
}

/** Writes continuously to each shard, to measure how long a fault interrupts writes. */
export class Probes {
  readonly recorder: Recorder;
  readonly #options: ProbeOptions;
  /** When writes were acknowledged, by shard. */
  readonly #acks = new Map<number, number[]>();
  #stopped = false;
  #running: Promise<unknown> = Promise.resolve();

  constructor(options: ProbeOptions) {
    this.#options = options;
    this.recorder = options.recorder ?? new Recorder();
  }

  start(): void {
    this.#running = Promise.all([...this.#options.keys].map(([shard, key]) => this.#probe(shard, key)));
  }

  /** Resolves once no write is in flight. */
  async stop(): Promise<void> {
    this.#stopped = true;
    await this.#running;
  }

  /** Waits until each shard has acknowledged `count` writes after `sinceMs`. */
  async untilEach(what: string, sinceMs: number, count: number): Promise<void> {
    await until(what, () => {
      const behind = [...this.#acks].filter(([, acks]) => acks.filter((ms) => ms > sinceMs).length < count);
      if (behind.length === 0) return true;
      throw new Error(`shards ${behind.map(([shard]) => shard).join(" ")} are behind`);
    });
  }

  /** Each shard's longest time without an acknowledgement since `fromMs`. */
  gaps(fromMs: number): ReadonlyMap<number, number> {
    const nowMs = performance.now();
    return new Map(
      [...this.#acks].map(([shard, acks]) => {
        let gapMs = 0;
        let lastMs = fromMs;
        for (const ms of [...acks, nowMs]) {
          if (ms <= fromMs) continue;
          gapMs = Math.max(gapMs, ms - lastMs);
          lastMs = ms;
        }
        return [shard, gapMs];
      }),
    );
  }

  async #probe(shard: number, key: string): Promise<void> {
    const { servers, pauseMs = 20, limits } = this.#options;
    const acks: number[] = [];
    this.#acks.set(shard, acks);
    for (let turn = shard; !this.#stopped; turn++) {
      const choices = servers();
      const server = choices[turn % choices.length];
      if (server !== undefined) {
        const call = { kind: "put", value: this.recorder.newValue() } as const;
        const { response } = await this.recorder.call(server, `probe ${shard}`, key, call, limits);
        if (response.kind === "put") acks.push(performance.now());
      }
      await delay(pauseMs);
    }
  }
}
