import type { Server } from "node:http";
import type { InjectOptions, LightMyRequestResponse } from "fastify";
import type { RouteCache, Router } from "#router/routing";
import type { Clock, Logger, Random } from "#runtime";
import { Problem } from "../api/problem.ts";
import type { OwnName } from "../api/resources.ts";
import type { TokenRule } from "../auth/access.ts";
import { Gate, type GateRules } from "../auth/gate.ts";
import { DirectFront } from "../fast-path/acceptor.ts";
import type { Admission } from "../fast-path/connection.ts";
import { AdminHandlers } from "../handlers/admin.ts";
import { BackupHandler } from "../handlers/backup.ts";
import { BatchHandler } from "../handlers/batch.ts";
import { nodeNames } from "../handlers/failures.ts";
import { DataHandlers } from "../handlers/key.ts";
import { Pages, type PagesOptions } from "../handlers/pages.ts";
import { ScanHandler } from "../handlers/scan.ts";
import { TransactionHandler } from "../handlers/transaction.ts";
import { WatchHandler } from "../handlers/watch.ts";
import { BodyBudget } from "../request/body.ts";
import { findTarget } from "../request/target.ts";
import { ClientErrors } from "./client-errors.ts";
import type { ExchangeOptions } from "./exchange.ts";
import {
  type HttpLimits,
  HttpListener,
  type ListenerOptions,
  missingHost,
  type Service,
} from "./listener.ts";
import { answerMethods } from "./methods.ts";
import { HttpMetrics } from "./metrics.ts";
import type { ServerExchange } from "./server-exchange.ts";
import type { TlsIdentity } from "./tls.ts";
import { UnreadAnswers } from "./unread.ts";

/** What the API and the forms of other systems stand on. */
export interface Behind {
  /** This node's or stateless router's name. */
  readonly name: string;
  readonly router: Pick<
    Router,
    | "read"
    | "execute"
    | "scan"
    | "view"
    | "deleteRange"
    | "watch"
    | "admin"
    | "stats"
    | "inFlight"
    | "inFlightBytes"
  >;
  readonly cache: Pick<RouteCache, "node" | "nodes" | "placementLeader" | "keyspace" | "lookup" | "stats">;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Asked for each request: these settings change while the server runs. */
  readonly limits: () => HttpLimits;
}

export interface HttpServerOptions extends Behind, GateRules, Omit<PagesOptions, keyof Behind> {
  readonly random: Random;
  /** Absent: what is said can be read and changed on the way. */
  readonly tls?: TlsIdentity;
  /** Serves paths that the API does not have. */
  readonly forms?: (behind: Behind) => Service;
}

type Handler = (exchange: ServerExchange, body: Uint8Array) => void;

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
  readonly #forms: Service | undefined;
  readonly #gate: Gate;
  readonly #data: DataHandlers;
  readonly #batch: BatchHandler;
  readonly #transaction: TransactionHandler;
  readonly #watch: WatchHandler;
  readonly #scan: ScanHandler;
  readonly #backup: BackupHandler;
  readonly #admin: AdminHandlers;
  readonly #pages: Pages;
  readonly #handlers: Readonly<Record<OwnName, Handler>>;
  readonly #shared: ExchangeOptions;
  readonly #requestIdStart: string;
  #requests = 0;

  constructor(options: HttpServerOptions) {
    const { router, cache, name, limits, clock, logger } = options;
    this.#options = options;
    this.#gate = new Gate(options);
    const nodeName = nodeNames(name, cache);
    const budget = new BodyBudget(clock);
    const metrics = new HttpMetrics();
    const unread = new UnreadAnswers(clock);
    const pipelined = new UnreadAnswers(clock);
    this.#shared = { ownName: name, clock, metrics, budget, unread, streams: new Set(), closing: false };
    this.#data = new DataHandlers({ router, nodeName });
    this.#batch = new BatchHandler({ router, nodeName, clock, limits });
    this.#transaction = new TransactionHandler({ router, nodeName, limits });
    this.#watch = new WatchHandler({ router, ownName: name, clock });
    this.#scan = new ScanHandler({ router, nodeName });
    this.#backup = new BackupHandler({ router, cache, nodeName });
    this.#admin = new AdminHandlers({ router, nodeName, clock });
    this.#pages = new Pages(options, {
      metrics,
      streams: () => this.#admin.streams + this.#watch.count,
      bodyBytes: () => budget.usedBytes,
      unreadBytes: () => unread.bytes + pipelined.bytes,
    });
    this.#requestIdStart = `${options.random.hex(4)}-`;
    const requestId = (asked: string | string[] | undefined): string => this.#requestId(asked);
    const clientErrors = new ClientErrors({ ownName: name, requestId: () => requestId(undefined) });
    const { tls } = options;
    this.#parts = {
      gate: this.#gate,
      shared: this.#shared,
      pipelined,
      clientErrors,
      logger,
      limits,
      requestId,
      tls,
    };
    this.#forms = options.forms?.(options);
    this.#handlers = this.#handlersByName();
    this.#listener = new HttpListener(this.#api(), this.#parts);
    this.#direct = this.#takeOver(this.#listener.server);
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
    this.#admin.close();
    this.#watch.close();
    this.#scan.close();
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

  #takeOver(server: Server): DirectFront {
    return new DirectFront(server, {
      shared: this.#shared,
      limits: () => this.#listener.bodyLimits(keyRequest),
      requestId: ({ headers }) => this.#requestId(headers["x-request-id"]),
      admit: ({ headers }, socket): Admission => {
        if (headers.host === undefined) throw missingHost();
        const allowedOrigin = this.#gate.checkOrigin(headers, socket.localAddress);
        return { allowedOrigin, grant: this.#gate.grantOf(headers.authorization) };
      },
      serve: (exchange, body) =>
        this.#listener.serveWhole(exchange, body, () => this.#data.serve(exchange, body)),
      cutShort: (socket) => this.#parts.clientErrors.answer(new Error("cut short"), socket),
    });
  }

  /** The API, and behind it the forms of other systems. */
  #api(): Service {
    const forms = this.#forms;
    return {
      find: (url) => {
        const target = findTarget(url);
        return target.name === undefined && forms !== undefined ? forms.find(url) : target;
      },
      serve: (exchange, body) => {
        const { resource, method, target } = exchange;
        if (forms !== undefined && target.form !== undefined) return forms.serve(exchange, body);
        if (resource === undefined || target.name === undefined)
          throw new Problem("no_such_route", "there is no resource of this path");
        if (!resource.methods.includes(method)) return answerMethods(exchange, resource.methods);
        // All that has no handler here is placement's.
        const handler = this.#handlers[target.name as OwnName];
        if (handler === undefined) this.#admin.serve(exchange, body);
        else handler(exchange, body);
      },
      close: () => forms?.close?.(),
    };
  }

  /** All but those of resources that placement answers. */
  #handlersByName(): Readonly<Record<OwnName, Handler>> {
    const pages = this.#pages;
    const fail = (exchange: ServerExchange, error: unknown): void => this.#listener.fail(exchange, error);
    return {
      key: (exchange, body) => this.#data.serve(exchange, body),
      batch: (exchange, body) => this.#batch.serve(exchange, body),
      txn: (exchange, body) => this.#transaction.serve(exchange, body),
      watch: (exchange) => this.#watch.serve(exchange),
      scan: (exchange) => this.#scan.serve(exchange),
      backup: (exchange) => this.#backup.serve(exchange),
      start: (exchange) => pages.start(exchange),
      healthz: (exchange) => pages.healthz(exchange),
      readyz: (exchange) => pages.readyz(exchange),
      metrics: (exchange) => pages.metrics(exchange, (error) => fail(exchange, error)),
      local: (exchange) => pages.local(exchange),
      openapi: (exchange) => pages.openapi(exchange),
      docs: (exchange) => pages.docs(exchange),
      docsScript: (exchange) => pages.docsScript(exchange, (error) => fail(exchange, error)),
      docsErrors: (exchange) => pages.docsErrors(exchange),
    };
  }

  /** The caller's own where it can go into a header and a log. */
  #requestId(asked: string | string[] | undefined): string {
    if (typeof asked === "string" && /^[\x21-\x7e]{1,128}$/.test(asked)) return asked;
    this.#requests += 1;
    return this.#requestIdStart + this.#requests.toString(36);
  }
}

const keyRequest = { resource: undefined, target: findTarget("/v1/kv/") };
