import type { Server } from "node:http";
import type { InjectOptions, LightMyRequestResponse } from "fastify";
import type { Random } from "#runtime";
import type { TokenRule } from "../auth/access.ts";
import { Gate, type GateRules } from "../auth/gate.ts";
import { DirectFront } from "../fast-path/acceptor.ts";
import type { Admission } from "../fast-path/connection.ts";
import type { PagesOptions } from "../handlers/pages.ts";
import { BodyBudget } from "../request/body.ts";
import { ApiService } from "../routes.ts";
import { ClientErrors } from "./client-errors.ts";
import type { ExchangeOptions } from "./exchange.ts";
import { HttpListener, type ListenerOptions, missingHost } from "./listener.ts";
import { HttpMetrics } from "./metrics.ts";
import type { Behind, Service } from "./service.ts";
import type { TlsIdentity } from "./tls.ts";
import { UnreadAnswers } from "./unread.ts";

export interface HttpServerOptions extends Behind, GateRules, Omit<PagesOptions, keyof Behind> {
  readonly random: Random;
  /** Absent: what is said can be read and changed on the way. */
  readonly tls?: TlsIdentity;
  /** Serves paths that the API does not have. */
  readonly forms?: (behind: Behind) => Service;
}

/**
 * The HTTP front of a node or stateless router: what /openapi.json describes, over a `Router`. Plain requests for keys
 * are mostly answered before node:http reads them (`DirectFront`).
 */
export class HttpServer {
  readonly #options: HttpServerOptions;
  readonly #listener: HttpListener;
  /** Other ports, with services of their own. */
  readonly #others: HttpListener[] = [];
  readonly #parts: ListenerOptions;
  readonly #direct: DirectFront;
  readonly #gate: Gate;
  readonly #shared: ExchangeOptions;
  readonly #requestIdStart: string;
  #requests = 0;

  constructor(options: HttpServerOptions) {
    const { name, limits, clock, logger, tls } = options;
    this.#options = options;
    this.#gate = new Gate(options);
    const budget = new BodyBudget(clock);
    const metrics = new HttpMetrics();
    const unread = new UnreadAnswers(clock);
    const pipelined = new UnreadAnswers(clock);
    this.#shared = {
      ownName: name,
      clock,
      logger,
      metrics,
      budget,
      unread,
      streams: new Set(),
      closing: false,
    };
    this.#requestIdStart = `${options.random.hex(4)}-`;
    const requestId = (asked: string | string[] | undefined): string => this.#requestId(asked);
    const clientErrors = new ClientErrors({ ownName: name, requestId: () => requestId(undefined) });
    this.#parts = {
      gate: this.#gate,
      shared: this.#shared,
      pipelined,
      clientErrors,
      limits,
      requestId,
      tls,
    };
    const counts = {
      metrics,
      bodyBytes: () => budget.usedBytes,
      unreadBytes: () => unread.bytes + pipelined.bytes,
    };
    const api = new ApiService(options, counts, options.forms?.(options));
    this.#listener = new HttpListener(api, this.#parts);
    this.#direct = this.#addFastPath(this.#listener.server, api);
  }

  /** What clients have not read, for whoever serves others of them in this process. */
  get unread(): UnreadAnswers {
    return this.#shared.unread;
  }

  /** @param port - 0 for any free one */
  listen(host: string, port: number): Promise<{ host: string; port: number }> {
    return this.#listener.listen(host, port);
  }

  /** One more port, where another service is: who may come in and how much may be under way is one rule for all. */
  async listenFor(
    serviceOf: (behind: Behind) => Service,
    host: string,
    port: number,
  ): Promise<{ host: string; port: number }> {
    const listener = new HttpListener(serviceOf(this.#options), this.#parts);
    this.#others.push(listener);
    return await listener.listen(host, port);
  }

  /** Others from now on. Streams whose token may no longer do the same end. */
  replaceTokens(tokens: readonly TokenRule[]): void {
    const hasSameRights = this.#gate.replaceTokens(tokens);
    this.#direct.admitAnew();
    for (const stream of this.#shared.streams) if (!hasSameRights(stream.authorization)) stream.cut();
  }

  /** For connections that come from now on, on all ports. @throws Error when certificate and key are none, or no pair */
  replaceTls(tls: TlsIdentity): void {
    for (const listener of this.#listeners) listener.replaceTls(tls);
  }

  /** From now on requests get `503`, but for /healthz; those under way go on. */
  drain(): void {
    this.#shared.closing = true;
    for (const listener of this.#listeners) listener.drain();
  }

  /** Stops listening and waits for what is under way, at most `graceMs`; then connections are cut. */
  async close(graceMs = 2_000): Promise<void> {
    this.drain();
    this.#direct.close();
    const cancel = this.#options.clock.after(graceMs, () => {
      this.#direct.closeAll();
      for (const listener of this.#listeners) listener.closeAll();
    });
    await Promise.all(this.#listeners.map((listener) => listener.close()));
    cancel();
  }

  /** A request without a socket, for tests. */
  inject(request: InjectOptions): Promise<LightMyRequestResponse> {
    return this.#listener.inject(request);
  }

  get #listeners(): readonly HttpListener[] {
    return [this.#listener, ...this.#others];
  }

  #addFastPath(server: Server, { keys }: ApiService): DirectFront {
    return new DirectFront(server, {
      shared: this.#shared,
      limits: () => this.#listener.bodyLimits(keyRequest),
      requestId: ({ headers }) => this.#requestId(headers["x-request-id"]),
      admit: ({ headers }, socket): Admission => {
        if (headers.host === undefined) throw missingHost();
        const allowedOrigin = this.#gate.checkOrigin(headers, socket.localAddress);
        return { allowedOrigin, grant: this.#gate.grantOf(headers.authorization) };
      },
      serve: (exchange, body) => this.#listener.serveWhole(exchange, body, () => keys.serve(exchange, body)),
      cutShort: (socket) => this.#parts.clientErrors.answer(new Error("cut short"), socket),
    });
  }

  /** The caller's own where it can go into a header and a log. */
  #requestId(asked: string | string[] | undefined): string {
    if (typeof asked === "string" && /^[\x21-\x7e]{1,128}$/.test(asked)) return asked;
    this.#requests += 1;
    return this.#requestIdStart + this.#requests.toString(36);
  }
}

const keyRequest = { resource: undefined, target: { name: "key", captured: {}, query: "" } } as const;
