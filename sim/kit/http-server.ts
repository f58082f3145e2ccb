import { type InjectOptions, inject, type Response } from "light-my-request";
import { type Backend, HttpServer } from "#router/http";
import { type Clock, type Random, silentLogger } from "#runtime";
import type { NodeProcess } from "../cluster/assembly.ts";

export interface SocketlessServerOptions {
  readonly name: string;
  readonly process: NodeProcess;
  /** The process's router and services, which may be wrapped to record the history. */
  readonly front: ObservedFront;
  readonly random: Random;
  readonly clock: Clock;
}

export type ObservedFront = Pick<Backend, "router" | "services">;

export interface HttpResponse {
  readonly status: number;
  readonly headers: Headers;
  /** The complete body, or a stream that stays open until one side closes it. */
  readonly body: Uint8Array | BodyStream;
}

/** A Node stream. The kit uses only its events and its iterator. */
export type BodyStream = NodeJS.ReadableStream;

/** The routes whose responses are streams. */
const streamingPaths = /\/(watch|events|multiplex)$/;

/**
 * The HTTP server of one node process. Requests are injected without a socket, by version 6.6 of
 * light-my-request. fastify's own `inject` may load a later one, which needs an ES module that Jest cannot
 * require.
 */
export class SocketlessServer {
  readonly #server: HttpServer;
  /** Resolves when the server is ready. Without this warm-up, the first request would be delayed. */
  readonly opened: Promise<unknown>;

  constructor({ name, process, front, random, clock }: SocketlessServerOptions) {
    const isReady = (): boolean => process.ready();
    // Placement confirms a change of a token only after every node has fetched it. This server checks no
    // token, so it is ready without them.
    process.services.tokens.start(0);
    this.#server = new HttpServer({
      name,
      version: "test",
      router: front.router,
      services: front.services,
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
    this.opened = this.#inject({ url: "/healthz", headers: { host: name } });
  }

  /** @throws Error if the connection breaks or `signal` aborts the request */
  async send(request: Request, body: Uint8Array, signal: AbortSignal): Promise<HttpResponse> {
    const { pathname, search, host } = new URL(request.url);
    const response = await this.#inject({
      method: request.method as NonNullable<InjectOptions["method"]>,
      url: pathname + search,
      headers: { ...Object.fromEntries(request.headers), host },
      ...(body.length === 0 ? {} : { payload: Buffer.from(body) }),
      payloadAsStream: true,
    });
    const destroy = (): void => void response.raw.res.destroy();
    if (signal.aborted) destroy();
    else signal.addEventListener("abort", destroy, { once: true });
    const headers = new Headers();
    for (const [field, value] of Object.entries(response.headers)) headers.set(field, String(value));
    const parts = response.stream();
    const isStreaming = response.statusCode === 200 && streamingPaths.test(pathname);
    return { status: response.statusCode, headers, body: isStreaming ? parts : await readAll(parts) };
  }

  async #inject(request: InjectOptions): Promise<Response> {
    return await inject(await this.#server.requestListener(), request);
  }
}

async function readAll(parts: BodyStream): Promise<Uint8Array> {
  const chunks: Buffer[] = [];
  for await (const chunk of parts) chunks.push(Buffer.from(chunk));
  return Buffer.concat(chunks);
}
