import type { Fetch } from "../base/seams.ts";
import { Kvorum, type KvorumOptions } from "../kvorum.ts";

/** A request as the server receives it. */
export interface ReceivedRequest {
  readonly server: string;
  /** Method and target, without `timeout`. */
  readonly what: string;
  readonly timeoutMs: number;
  readonly headers: Headers;
  readonly body: string;
  readonly atMs: number;
}

export interface ScriptedResponse {
  readonly status?: number;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: unknown;
  /** The server's latency. */
  readonly afterMs?: number;
  /** Replaces `body`: the response arrives in these chunks, then the connection breaks or stays idle. */
  readonly pieces?: readonly (string | Uint8Array | Promise<string>)[];
  readonly stays?: boolean;
}

/** A server's behaviour: a response, no response, or a connection error with this code. */
export type Behaviour = ScriptedResponse | "silence" | { readonly fails: string };

/** A client over scripted servers. Its clock jumps to the next timer whenever nothing else can run. */
export class ClientFixture {
  readonly received: ReceivedRequest[] = [];
  readonly warnings: string[] = [];
  answer: (received: ReceivedRequest) => Behaviour = () => ({ body: { revision: 1 } });
  /** The servers' clock minus the client's. */
  serverOffMs = 0;
  nowMs = 0;
  /** Streams that are still being read. */
  open = 0;
  readonly kv: Kvorum;
  readonly #timers = new Set<{ readonly atMs: number; readonly run: () => void }>();
  readonly #startMs = Date.UTC(2026, 0, 1);
  #drawn = 0;

  constructor(options: KvorumOptions = {}) {
    const fetch: Fetch = (url, init) => this.#fetch(url, init);
    this.kv = new Kvorum({
      urls: "http://n1,http://n2,http://n3",
      fetch,
      seams: {
        fetch,
        nowMs: () => this.nowMs,
        wallMs: () => this.#startMs + this.nowMs,
        after: (delayMs, run) => this.after(delayMs, run),
        warn: (message) => this.warnings.push(message),
        // Three random bytes select the client's first address: n1.
        hex: (bytes) => (bytes === 3 ? 0 : ++this.#drawn).toString(16).padStart(2 * bytes, "0"),
      },
      ...options,
    });
  }

  after(delayMs: number, run: () => void): () => void {
    const timer = { atMs: this.nowMs + delayMs, run };
    this.#timers.add(timer);
    return () => this.#timers.delete(timer);
  }

  /** Advances time until `work` settles. @returns its result or its error */
  async settle<T>(work: Promise<T>): Promise<T | Error> {
    let result: { readonly is: T | Error } | undefined;
    work.then(
      (is) => {
        result = { is };
      },
      (error) => {
        result = { is: error };
      },
    );
    while (result === undefined) {
      for (let i = 0; i < 5; i++) await new Promise((resolve) => setImmediate(resolve));
      if (result === undefined) this.#jump();
    }
    return result.is;
  }

  /** Moves the clock forward, and runs the timers that are then due. */
  advance(ms: number): void {
    const endMs = this.nowMs + ms;
    while (this.timersAtMs.some((atMs) => atMs <= endMs)) this.#jump();
    this.nowMs = endMs;
  }

  /** When each pending timer is due. */
  get timersAtMs(): readonly number[] {
    return [...this.#timers].map(({ atMs }) => atMs);
  }

  /** The requests and their addresses, in order. */
  get trail(): readonly string[] {
    return this.received.map(({ server, what }) => `${server} ${what}`);
  }

  #jump(): void {
    const [next] = [...this.#timers].sort((a, b) => a.atMs - b.atMs);
    if (next === undefined) throw new Error("nothing will ever happen");
    this.#timers.delete(next);
    this.nowMs = Math.max(this.nowMs, next.atMs);
    next.run();
  }

  async #fetch(target: string, { method = "GET", headers, body, signal }: RequestInit): Promise<Response> {
    const url = new URL(target);
    const timeoutMs = Number.parseInt(url.searchParams.get("timeout") ?? "", 10);
    const received = {
      server: url.hostname,
      what: `${method} ${target.slice(url.origin.length).replace(/[?&]timeout=\d+ms$/, "")}`,
      timeoutMs,
      headers: new Headers(headers),
      body: typeof body === "string" ? body : "",
      atMs: this.nowMs,
    };
    this.received.push(received);
    const behaviour = this.answer(received);
    if (behaviour === "silence") return new Promise((_, reject) => onAbort(signal, reject));
    if ("fails" in behaviour) {
      const cause = Object.assign(new Error(`connect ${behaviour.fails}`), { code: behaviour.fails });
      throw new TypeError("fetch failed", { cause });
    }
    return await this.#respond(behaviour);
  }

  async #respond(answer: ScriptedResponse): Promise<Response> {
    const { status = 200, body = "", headers = {}, afterMs = 0 } = answer;
    if (afterMs > 0) await new Promise<void>((resolve) => this.after(afterMs, resolve));
    const text = typeof body === "string" ? body : JSON.stringify(body);
    const date = new Date(this.#startMs + this.nowMs + this.serverOffMs).toUTCString();
    const content = answer.pieces === undefined ? text : this.#stream(answer);
    return new Response(content, { status, headers: { date, ...headers } });
  }

  #stream({ pieces = [], stays = false }: ScriptedResponse): ReadableStream<Uint8Array> {
    const left = [...pieces];
    this.open += 1;
    return new ReadableStream<Uint8Array>({
      pull: async (controller) => {
        const piece = await left.shift();
        if (piece !== undefined) {
          controller.enqueue(typeof piece === "string" ? new TextEncoder().encode(piece) : piece);
        } else if (!stays) {
          this.open -= 1;
          controller.error(new TypeError("terminated"));
        }
      },
      cancel: () => {
        this.open -= 1;
      },
    });
  }
}

/** An error response in the server's format. */
export function problem(status: number, code: string, more: object = {}): ScriptedResponse {
  const body = { code, status, detail: `it is ${code}`, retryable: status >= 500 || status === 429, ...more };
  return { status, body, headers: { "kvorum-code": code } };
}

function onAbort(signal: AbortSignal | null | undefined, reject: (reason: unknown) => void): void {
  signal?.addEventListener("abort", () => reject(signal.reason));
}
