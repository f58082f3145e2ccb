import { setTimeout as delay } from "node:timers/promises";
import type { Random } from "#runtime";
import { type HttpClient, header, NoReply, type Reply, textOf } from "../client/http.ts";

export interface CountingOptions {
  /** Returns the servers that may be used now. Called before each request. */
  readonly servers: () => readonly HttpClient[];
  readonly random: Random;
  readonly clients?: number;
  /** Increments per client. */
  readonly each?: number;
}

const counters = Array.from({ length: 7 }, (_, i) => `counter/${i}`);
const pauseMs = 50;

/**
 * Clients that increment counters, with one idempotency key per increment. Some time out early and retry, and
 * some repeat a request that has succeeded, each time through a random server.
 */
export class Counting {
  /** Requests sent, and responses that were replayed from an idempotency record. */
  sent = 0;
  replayed = 0;
  readonly #options: CountingOptions;
  readonly #values = new Map<string, number[]>(counters.map((counter) => [counter, []]));
  readonly #wrong: string[] = [];
  #stopped = false;
  #running: Promise<unknown> = Promise.resolve();

  constructor(options: CountingOptions) {
    this.#options = options;
  }

  /** Acknowledged increments. */
  get done(): number {
    return [...this.#values.values()].reduce((sum, { length }) => sum + length, 0);
  }

  get isOver(): boolean {
    const { clients = 200, each = 5 } = this.#options;
    return this.done === clients * each;
  }

  start(): void {
    const { clients = 200, random } = this.#options;
    this.#running = Promise.all(
      Array.from({ length: clients }, (_, i) =>
        this.#client(counters[i % counters.length] ?? "", random.fork(`client ${i}`)),
      ),
    );
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    await this.#running;
  }

  /**
   * Checks that each value of a counter was returned to exactly one request, and that the counter holds the
   * last one.
   */
  async findViolations(): Promise<readonly string[]> {
    const found = [...this.#wrong];
    for (const [counter, values] of this.#values) {
      const [server] = this.#options.servers();
      const sum = Number(textOf((await server?.call("GET", `/v1/kv/${counter}`)) as Reply));
      if (sum !== values.length)
        found.push(`${counter}: ${values.length} increments were acknowledged, but the value is ${sum}`);
      const inOrder = values.toSorted((a, b) => a - b);
      if (inOrder.some((value, i) => value !== i + 1))
        found.push(`${counter}: not every value was returned exactly once: ${inOrder.join(" ")}`);
    }
    return found;
  }

  async #client(counter: string, random: Random): Promise<void> {
    const { each = 5 } = this.#options;
    for (let i = 0; i < each && !this.#stopped; i++) {
      const id = random.hex(16);
      const first = await this.#count(counter, id, random);
      if (first === undefined) return;
      this.#values.get(counter)?.push(JSON.parse(first).value);
      if (!random.chance(0.2)) continue;
      const again = await this.#count(counter, id, random);
      if (again !== undefined && again !== first)
        this.#wrong.push(`${counter}: ${first}, but a replay returned ${again}`);
    }
  }

  /** @returns the response body, or undefined if the clients were stopped first */
  async #count(counter: string, id: string, random: Random): Promise<string | undefined> {
    while (!this.#stopped) {
      const servers = this.#options.servers();
      const server = servers[random.below(servers.length)];
      const timeoutMs = random.chance(0.1) ? 1 + random.below(50) : 5_000;
      this.sent += 1;
      const reply = await server
        ?.call("POST", `/v1/kv/${counter}?increment=1`, { headers: { "idempotency-key": id }, timeoutMs })
        .catch((error: unknown) => {
          if (!(error instanceof NoReply)) throw error;
        });
      if (reply?.status === 200) {
        if (header(reply, "idempotent-replay") === "true") this.replayed += 1;
        return textOf(reply);
      }
      if (reply !== undefined && ![429, 503, 504].includes(reply.status))
        this.#wrong.push(`${counter}: ${reply.status} ${textOf(reply)}`);
      await delay(random.below(pauseMs));
    }
    return undefined;
  }
}
