import { createReadStream } from "node:fs";
import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { Readable } from "node:stream";
import { run } from "../run.ts";

export interface MockResponse {
  readonly status?: number;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string | Uint8Array;
  /** What the server does after the body, instead of ending the response. */
  readonly afterBody?: "hang up" | "go on";
}

export interface MockRequest {
  readonly method: string;
  /** Without `timeout`, which every request has. */
  readonly url: string;
  readonly timeoutMs: number;
  readonly headers: IncomingMessage["headers"];
  readonly body: string;
}

export interface Outcome {
  readonly code: number;
  readonly out: string;
  readonly err: string;
}

export interface Given {
  readonly environment?: Readonly<Record<string, string>>;
  readonly input?: string | Uint8Array;
  /** Divides `input` into chunks of this size. */
  readonly chunkBytes?: number;
  readonly files?: Readonly<Record<string, string | Uint8Array>>;
  readonly terminal?: boolean;
  /** The user's reply to a prompt. */
  readonly answer?: string;
  /** Called with each chunk of stdout. */
  readonly onOut?: (text: string) => void;
  readonly onErr?: (text: string) => void;
  readonly onBytes?: (bytes: Uint8Array) => void;
}

/** A scripted HTTP server, and a way to run the command against it. */
export class CliFixture {
  readonly requests: MockRequest[] = [];
  respond: (received: MockRequest) => MockResponse | "hang up" | "silence" = () => ({});
  /** Simulates Ctrl-C. */
  stop: () => void = () => {};
  /** Advances the clock of the running command, and fires its timers. */
  pass: (ms: number) => void = () => {};
  /** With 0, the command's clock advances only by `pass` and its own sleeps. */
  clockRate = 1;
  url = "";
  readonly #server: Server;

  private constructor() {
    this.#server = createServer((request, response) => void this.#handle(request, response));
  }

  static async open(): Promise<CliFixture> {
    const fixture = new CliFixture();
    await new Promise<void>((resolve) => fixture.#server.listen(0, "127.0.0.1", resolve));
    fixture.url = `http://127.0.0.1:${(fixture.#server.address() as AddressInfo).port}`;
    return fixture;
  }

  close(): void {
    this.#server.closeAllConnections();
    this.#server.close();
  }

  async kvorum(argv: readonly string[], given: Given = {}): Promise<Outcome> {
    const out: Buffer[] = [];
    let err = "";
    let sleptMs = 0;
    const timers = new Set<() => void>();
    this.pass = (ms) => {
      sleptMs += ms;
      for (const timer of timers) timer();
    };
    const bytes = (text: string | Uint8Array | undefined): Uint8Array => {
      if (text === undefined) throw new Error("no such file");
      return Buffer.from(text);
    };
    const code = await run({
      argv,
      environment: { KVORUM_URL: this.url, ...given.environment },
      io: {
        out: (text) => {
          out.push(Buffer.from(text as Uint8Array));
          given.onOut?.(String(text));
          given.onBytes?.(Buffer.from(text as Uint8Array));
        },
        err: (text) => {
          err += text;
          given.onErr?.(text);
        },
        flushed: () => Promise.resolve(),
        outIsTerminal: given.terminal ?? false,
        errIsTerminal: given.terminal ?? false,
        errColumns: 80,
        nowMs: () => performance.now() * this.clockRate + sleptMs,
        sleep: (ms) => {
          sleptMs += ms;
          return Promise.resolve();
        },
        every: (_, timer) => {
          timers.add(timer);
          return () => timers.delete(timer);
        },
        input: (path) => {
          if (path === undefined) return Readable.from(chunksOf(bytes(given.input ?? ""), given.chunkBytes));
          const content = given.files?.[path];
          return content === undefined ? createReadStream(path) : Readable.from([bytes(content)]);
        },
        ask: () => Promise.resolve(given.answer),
        readFile: (path) => Promise.resolve().then(() => bytes(given.files?.[path])),
        onStop: (stop) => {
          this.stop = stop;
        },
      },
    });
    return { code, out: Buffer.concat(out).toString(), err };
  }

  async #handle(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const chunks: Buffer[] = [];
    try {
      for await (const chunk of request) chunks.push(Buffer.from(chunk));
    } catch {
      // The client timed out, or the test closed the server, before the request was complete.
      return;
    }
    const { method = "", url: target = "", headers } = request;
    const [, url = target, timeout] = /^(.*)[?&]timeout=(\d+)ms$/.exec(target) ?? [];
    const received = {
      method,
      url,
      timeoutMs: Number(timeout),
      headers,
      body: Buffer.concat(chunks).toString(),
    };
    this.requests.push(received);
    const answer = this.respond(received);
    if (answer === "hang up") {
      request.socket.destroy();
      return;
    }
    if (answer === "silence") return;
    response.writeHead(answer.status ?? 200, answer.headers);
    if (answer.afterBody === undefined) response.end(answer.body);
    else response.write(answer.body, () => answer.afterBody === "hang up" && request.socket.destroy());
  }
}

function* chunksOf(bytes: Uint8Array, chunkBytes: number = bytes.length): Iterable<Uint8Array> {
  for (let at = 0; at < bytes.length; at += chunkBytes) yield bytes.subarray(at, at + chunkBytes);
}

/** The URL of a server that has just closed, so that connections to it are refused. */
export async function closedUrl(): Promise<string> {
  const server = await CliFixture.open();
  server.close();
  return server.url;
}

export function problem(status: number, code: string, more: object = {}): MockResponse {
  return {
    status,
    headers: { "content-type": "application/problem+json" },
    body: JSON.stringify({ status, code, detail: "because", ...more }),
  };
}

/** Formats rows as NDJSON. */
export function ndjson(...rows: readonly object[]): string {
  return rows.map((row) => `${JSON.stringify(row)}\n`).join("");
}
