import { type Behind, HttpServer } from "#router/http";
import { type Clock, type Random, silentLogger } from "#runtime";
import type { NodeProcess } from "../cluster/assembly.ts";

export interface FrontOptions {
  readonly name: string;
  readonly process: NodeProcess;
  /** The process's, with whoever listens in between. */
  readonly router: ObservedRouter;
  readonly random: Random;
  readonly clock: Clock;
}

export type ObservedRouter = Behind["router"];

export interface Answer {
  readonly status: number;
  readonly headers: Headers;
  /** Whole, or in parts that go on until somebody ends them. */
  readonly body: Uint8Array | Parts;
}

/** A stream of Node's, which is events to this room. */
export type Parts = NodeJS.ReadableStream;

/** Answers without an end. */
const endless = /\/(watch|events)$/;

/** The HTTP server of one node's process, asked without a socket. */
export class Front {
  readonly #server: HttpServer;
  /** Takes requests; the first would come late otherwise. */
  readonly opened: Promise<unknown>;

  constructor({ name, process, router, random, clock }: FrontOptions) {
    const isReady = (): boolean => process.ready();
    this.#server = new HttpServer({
      name,
      version: "test",
      router,
      cache: process.routes,
      logger: silentLogger,
      random,
      clock,
      limits: () => {
        const { max_value_bytes: maxValueBytes, max_inflight_bytes: maxInflightBytes } = process.settings;
        return { maxValueBytes, maxInflightBytes };
      },
      readiness: () => ({ ready: isReady(), reasons: isReady() ? [] : ["groups here have no leader"] }),
      collect: () => [],
      localView: () => undefined,
      corsOrigins: [],
      hosts: [name],
    });
    this.opened = this.#server.inject({ url: "/healthz", headers: { host: name } });
  }

  /** @throws Error where the connection breaks, or `signal` ends it */
  async ask(request: Request, body: Uint8Array, signal: AbortSignal): Promise<Answer> {
    const { pathname, search, host } = new URL(request.url);
    const answer = await this.#server.inject({
      method: request.method,
      url: pathname + search,
      headers: { ...Object.fromEntries(request.headers), host },
      ...(body.length === 0 ? {} : { payload: Buffer.from(body) }),
      payloadAsStream: true,
    });
    const leave = (): void => void answer.raw.res.destroy();
    if (signal.aborted) leave();
    else signal.addEventListener("abort", leave, { once: true });
    const headers = new Headers();
    for (const [field, value] of Object.entries(answer.headers)) headers.set(field, String(value));
    const parts = answer.stream();
    const isEndless = answer.statusCode === 200 && endless.test(pathname);
    return { status: answer.statusCode, headers, body: isEndless ? parts : await wholeOf(parts) };
  }
}

async function wholeOf(parts: Parts): Promise<Uint8Array> {
  const chunks: Buffer[] = [];
  for await (const chunk of parts) chunks.push(Buffer.from(chunk));
  return Buffer.concat(chunks);
}
