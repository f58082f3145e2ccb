import type { RequestListener, Server } from "node:http";
import type { InjectOptions, LightMyRequestResponse } from "fastify";
import { noBytes } from "#proto";
import type { Cancel } from "#runtime";
import type { TokenRule } from "../auth/access.ts";
import { type GateRules, RequestGate } from "../auth/gate.ts";
import { FastPathAcceptor } from "../fast-path/acceptor.ts";
import type { Admission } from "../fast-path/connection.ts";
import type { DashboardOptions } from "../handlers/pages/dashboard.ts";
import type { PagesOptions } from "../handlers/pages/pages.ts";
import type { WatchOptions } from "../handlers/watches/watch.ts";
import { BodyBudget } from "../request/body.ts";
import { ApiService } from "../routes.ts";
import { ClientErrors } from "./client-errors.ts";
import { ConnectionLimit } from "./connection-limit.ts";
import type { ExchangeOptions } from "./exchange.ts";
import { HttpListener, type ListenerOptions, missingHost } from "./listener.ts";
import { HttpMetrics } from "./metrics.ts";
import type { Backend, Service } from "./service.ts";
import type { SlowLog } from "./slow-log.ts";
import type { TlsIdentity } from "./tls.ts";
import { UnreadResponses } from "./unread.ts";

export interface HttpServerOptions
  extends Omit<GateRules, "cache">,
    Omit<PagesOptions, "pads">,
    DashboardOptions,
    WatchOptions {
  /** The connection limit that all listeners share. If absent, only each port's own limit applies. */
  readonly connections?: ConnectionLimit;
  readonly slowLog?: SlowLog;
  /** If absent, the server speaks plain HTTP. */
  readonly tls?: TlsIdentity;
  /** Creates a compatibility API that shares the port with Kvorum's own. */
  readonly compatService?: (backend: Backend) => Service;
}

/**
 * The HTTP server of a node or stateless router. It assembles the listeners, the routes (routes.ts) and the
 * fast path for plain requests of the common data routes (ADR 6).
 */
export class HttpServer {
  readonly #options: HttpServerOptions;
  readonly #listener: HttpListener;
  /** Listeners on further ports, each with its own service. */
  readonly #otherListeners: HttpListener[] = [];
  readonly #listenerOptions: ListenerOptions;
  readonly #fastPath: FastPathAcceptor;
  readonly #gate: RequestGate;
  readonly #shared: ExchangeOptions;
  readonly #requestIdStart: string;
  readonly #stopFollowingTokens: Cancel;
  #requests = 0;

  constructor(options: HttpServerOptions) {
    const { name, limits, clock, logger, tls } = options;
    this.#options = options;
    this.#gate = new RequestGate(options);
    const budget = new BodyBudget(clock);
    const metrics = new HttpMetrics();
    const unread = new UnreadResponses(clock);
    const pipelined = new UnreadResponses(clock);
    this.#shared = {
      ownName: name,
      cache: options.cache,
      load: options.router.load,
      accounts: options.services.accounts,
      audit: options.services.audit,
      clock,
      logger,
      metrics,
      slowLog: options.slowLog,
      budget,
      unread,
      tokens: this.#gate.tokens,
      streams: new Set(),
      closing: false,
    };
    this.#requestIdStart = `${options.random.hex(4)}-`;
    const requestId = (supplied: string | string[] | undefined): string => this.#requestId(supplied);
    const clientErrors = new ClientErrors({ ownName: name, requestId: () => requestId(undefined) });
    this.#listenerOptions = {
      gate: this.#gate,
      shared: this.#shared,
      pipelined,
      clientErrors,
      connections: options.connections ?? new ConnectionLimit({ clock, logger }),
      limits,
      requestId,
      tls,
    };
    const counts = {
      metrics,
      bodyBytes: () => budget.usedBytes,
      unreadBytes: () => unread.bytes + pipelined.bytes,
    };
    const api = new ApiService(
      { ...options, authenticator: this.#gate.tokens, pads: this.#gate.pads },
      counts,
      options.compatService?.(options),
      {
        shared: this.#shared,
        requestId,
        admit: (exchange, body, serve) => this.#listener.serveFastPath(exchange, body, serve),
      },
    );
    this.#listener = new HttpListener(api, this.#listenerOptions);
    this.#fastPath = this.#addFastPath(this.#listener.server, api);
    this.#stopFollowingTokens = this.#gate.tokens.onChange(() => this.#checkTokens());
  }

  /** The accounting of unread responses, which the Redis server of this process shares. */
  get unread(): UnreadResponses {
    return this.#shared.unread;
  }

  /** The data requests so far in each bucket of `latencyBoundsMs`, and then above the last bound. */
  get dataLatencies(): readonly number[] {
    return this.#shared.metrics.latencies(["key", "batch", "txn", "scan"]);
  }

  /** @param port - 0 for any free port */
  listen(host: string, port: number): Promise<{ host: string; port: number }> {
    return this.#listener.listen(host, port);
  }

  /** Serves another service on its own port, with the main port's tokens, origin rules and memory limits. */
  async listenFor(
    serviceOf: (backend: Backend) => Service,
    host: string,
    port: number,
  ): Promise<{ host: string; port: number }> {
    const listener = new HttpListener(serviceOf(this.#options), this.#listenerOptions);
    this.#otherListeners.push(listener);
    return await listener.listen(host, port);
  }

  /** Replaces the file tokens. */
  replaceTokens(tokens: readonly TokenRule[]): void {
    this.#gate.tokens.replaceFileTokens(tokens);
    this.#checkTokens();
  }

  /** Ends the streams of tokens that have lost a permission (R83). */
  #checkTokens(): void {
    for (const stream of this.#shared.streams) stream.checkToken();
  }

  /**
   * Applies to new connections on all ports.
   * @throws Error if the certificate or key is invalid, or they do
   * not match
   */
  replaceTls(tls: TlsIdentity): void {
    for (const listener of this.#listeners) listener.replaceTls(tls);
  }

  /** Rejects new requests with 503, except /healthz, and ends streams. Other requests in flight continue. */
  drain(): void {
    this.#shared.closing = true;
    for (const listener of this.#listeners) listener.drain();
    this.#fastPath.drain();
  }

  /** Stops listening, waits up to `graceMs` for requests in flight, and then destroys all connections. */
  async close(graceMs = 2_000): Promise<void> {
    this.drain();
    this.#fastPath.close();
    const cancel = this.#options.clock.after(graceMs, () => {
      this.#fastPath.closeAll();
      for (const listener of this.#listeners) listener.closeAll();
    });
    await Promise.all(this.#listeners.map((listener) => listener.close()));
    cancel();
    this.#stopFollowingTokens();
  }

  /** Serves a request without a socket, for tests and the simulator. */
  inject(request: InjectOptions): Promise<LightMyRequestResponse> {
    return this.#listener.inject(request);
  }

  /** Resolves to the function that serves a request, for a caller that imitates `node:http` itself. */
  requestListener(): Promise<RequestListener> {
    return this.#listener.requestListener();
  }

  get #listeners(): readonly HttpListener[] {
    return [this.#listener, ...this.#otherListeners];
  }

  #addFastPath(server: Server, api: ApiService): FastPathAcceptor {
    return new FastPathAcceptor(server, {
      shared: this.#shared,
      limits: () => this.#listener.bodyLimits(keyRequest),
      requestId: ({ headers }) => this.#requestId(headers["x-request-id"]),
      admit: ({ headers }, socket): Admission => {
        if (headers.host === undefined) throw missingHost();
        const allowedOrigin = this.#gate.checkOrigin(headers, socket.localAddress);
        return { allowedOrigin, permissions: this.#gate.permissionsOf(headers.authorization, headers) };
      },
      serve: (exchange, body) =>
        this.#listener.serveFastPath(exchange, body, () => api.serveFastPath(exchange, body)),
      serveWatch: (exchange) =>
        this.#listener.serveFastPath(exchange, noBytes, () => exchange.run(() => api.serveWatch(exchange))),
      onTruncated: (socket) => this.#listenerOptions.clientErrors.respond(new Error("cut short"), socket),
    });
  }

  /** Uses the client's id if it is safe for headers and logs, and otherwise generates one. */
  #requestId(supplied: string | string[] | undefined): string {
    if (typeof supplied === "string" && /^[\x21-\x7e]{1,128}$/.test(supplied)) return supplied;
    this.#requests += 1;
    return this.#requestIdStart + this.#requests.toString(36);
  }
}

const keyRequest = { resource: undefined, target: { name: "key", captured: {}, query: "" } } as const;
