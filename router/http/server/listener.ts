import type { IncomingMessage, Server, ServerOptions, ServerResponse } from "node:http";
import type { Socket } from "node:net";
import {
  type FastifyInstance,
  type FastifyServerFactory,
  fastify,
  type InjectOptions,
  type LightMyRequestResponse,
} from "fastify";
import { noBytes } from "#proto";
import type { Logger } from "#runtime";
import { Problem } from "../api/problem.ts";
import type { Registered } from "../api/resources.ts";
import { checkHead, type Gate } from "../auth/gate.ts";
import { keepAliveMs } from "../fast-path/exchange.ts";
import { type BodyLimits, collectBody, noRoom, tooLarge } from "../request/body.ts";
import { checkContentEncoding, checkTransferEncoding } from "../request/codings.ts";
import { jsonBytesMax, operationsBytesMax } from "../request/json-body.ts";
import type { Target } from "../request/target.ts";
import { type ClientErrors, connectCode } from "./client-errors.ts";
import type { Exchange, ExchangeOptions } from "./exchange.ts";
import { announcesBody } from "./linger.ts";
import { Turns } from "./pipeline-queue.ts";
import { ServerExchange } from "./server-exchange.ts";
import { renewIdentity, secureServer, type TlsIdentity } from "./tls.ts";
import { stalledMs, type UnreadAnswers } from "./unread.ts";

/** What Node's parser takes at all; between this and `partBytesMax` the answer can say which part is too large. */
const headBytesMax = 256 * 1024;
/** Bodies of refused requests up to this are read and thrown away, so that the connection can go on. */
const discardedBytesMax = 4 * 1024 * 1024;
/** A request must have come in whole within this, ms. */
const requestTimeoutMs = 300_000;
/** Of one port, whoever is served there. */
export const connectionsMax = 10_000;
export const backlog = 4_096;

/** Where requests go once they may: the API, or the form of another system. */
export interface Service {
  /** @param url - as it came, undecoded */
  find(url: string): Target;
  /**
   * Answers, now or later.
   * @throws Problem at once or as what it returns
   */
  serve(exchange: ServerExchange, body: Uint8Array): void | Promise<void>;
  /** What `Authorization` would say, of a client that says it in another way. */
  authorizationOf?(exchange: ServerExchange): string | undefined;
  /** The server is stopping: whoever waits for something is answered now. */
  close?(): void;
}

export interface HttpLimits {
  readonly maxValueBytes: number;
  readonly maxInflightBytes: number;
}

/** What all listeners of a server have in common. */
export interface ListenerOptions {
  readonly gate: Gate;
  readonly shared: ExchangeOptions;
  /** Requests that wait for earlier ones. Not part of `shared.unread`, where they would defer the very reads they wait for. */
  readonly pipelined: UnreadAnswers;
  readonly clientErrors: ClientErrors;
  readonly logger: Logger;
  /** Asked for each request: these settings change while the server runs. */
  readonly limits: () => HttpLimits;
  /** @param asked - the caller's own, which is taken where it will do */
  readonly requestId: (asked: string | string[] | undefined) => string;
  /** Absent: what is said can be read and changed on the way. */
  readonly tls: TlsIdentity | undefined;
}

/** Fastify is shown one path for all: keys hold bytes that it would refuse. */
const urlOf = Symbol("url");
type Seen = IncomingMessage & { [urlOf]?: string };

function hideTarget(request: Seen): string {
  request[urlOf] = request.url ?? "/";
  return "/";
}

function targetOf(request: Seen): string {
  return request[urlOf] ?? "/";
}

/** One port: reads requests, refuses those that may not come in, and hands the others to its service. */
export class HttpListener {
  readonly #service: Service;
  readonly #options: ListenerOptions;
  readonly #app: FastifyInstance;
  readonly #turns: Turns;
  /** Their clients send the body once they are told that it will be read. */
  readonly #expectant = new WeakSet<IncomingMessage>();

  constructor(service: Service, options: ListenerOptions) {
    this.#service = service;
    this.#options = options;
    this.#turns = new Turns(options.pipelined);
    this.#app = this.#build();
  }

  get server(): Server {
    return this.#app.server;
  }

  /** @param port - 0 for any free one */
  async listen(host: string, port: number): Promise<{ host: string; port: number }> {
    await this.#app.listen({ host, port, backlog });
    this.#options.gate.allow(host);
    const address = this.server.address();
    return typeof address === "object" && address !== null
      ? { host: address.address, port: address.port }
      : { host, port };
  }

  /** For connections that come from now on. @throws Error when certificate and key are none, or no pair */
  replaceTls(tls: TlsIdentity): void {
    renewIdentity(this.server, tls);
  }

  /** Nothing new is served; whoever waits for something is answered. */
  drain(): void {
    this.#service.close?.();
  }

  /** Resolves when all is answered, or cut. */
  async close(): Promise<void> {
    await this.#app.close();
  }

  /** Cuts the connections that are left. */
  closeAll(): void {
    this.server.closeAllConnections();
  }

  /** A request without a socket, for tests. */
  inject(request: InjectOptions): Promise<LightMyRequestResponse> {
    return this.#app.inject(request);
  }

  /** For a request that did not come through node:http. */
  serveWhole(exchange: Exchange, body: Uint8Array, serve: () => void): void {
    try {
      if (body.length > 0) checkContentEncoding(exchange.headers);
      this.#checkLength(exchange, body.length);
      this.#options.shared.budget.take(exchange, body.length);
      if (exchange.method === "GET") exchange.serveAgain = serve;
      serve();
    } catch (error) {
      this.fail(exchange, error);
    }
  }

  fail(exchange: Exchange, error: unknown): void {
    if (error instanceof Problem) {
      exchange.fail(error);
      return;
    }
    const { requestId } = exchange;
    this.#options.logger.error({ err: error, request_id: requestId }, "a request failed inside the server");
    exchange.fail(new Problem("internal", "an unexpected fault; the log has it under the request_id"));
  }

  bodyLimits(exchange: Pick<Exchange, "resource" | "target">): BodyLimits {
    const { maxValueBytes, maxInflightBytes } = this.#options.limits();
    return { bodyBytes: bodyBytesMax(exchange, maxValueBytes), inflightBytes: maxInflightBytes };
  }

  #build(): FastifyInstance {
    const { clientErrors, tls } = this.#options;
    const timeouts = { keepAliveTimeout: keepAliveMs, requestTimeout: requestTimeoutMs };
    // A missing Host is refused by this server with a problem of its own.
    const http = { maxHeaderSize: headBytesMax, requireHostHeader: false };
    const app = fastify({
      logger: false,
      ...timeouts,
      connectionTimeout: stalledMs,
      forceCloseConnections: "idle",
      return503OnClosing: false,
      exposeHeadRoutes: false,
      http,
      ...(tls === undefined ? {} : { serverFactory: secureBy(tls, { ...http, ...timeouts }) }),
      rewriteUrl: hideTarget,
      clientErrorHandler: (error, socket) => clientErrors.answer(error, socket),
    });
    app.server.on("checkContinue", (request, response) => {
      this.#expectant.add(request);
      app.server.emit("request", request, response);
    });
    // Node would refuse what it does not know without a problem; to ignore it is allowed (RFC 9110, 10.1.1).
    app.server.on("checkExpectation", (request, response) => app.server.emit("request", request, response));
    app.server.on("connect", (_request, socket) => {
      // node:http has removed its own listener, so a reset by the client would end the process.
      socket.on("error", () => {});
      clientErrors.answer(Object.assign(new Error(), { code: connectCode }), socket as Socket);
    });
    // By default node:http closes a connection at the client's FIN, and drops the responses that are still due.
    Object.assign(app.server, { httpAllowHalfOpen: true });
    app.server.maxHeadersCount = 0;
    app.server.maxConnections = connectionsMax;
    // All is done here, before fastify would judge methods, types and bodies.
    app.addHook("onRequest", (request, reply) => {
      reply.hijack();
      this.#take(request.raw, reply.raw);
    });
    app.setNotFoundHandler(() => {});
    return app;
  }

  #take(request: IncomingMessage, response: ServerResponse): void {
    const { clientErrors, requestId, shared } = this.#options;
    const { headers } = request;
    const fields = { headers, contentType: headers["content-type"] };
    const target = this.#service.find(targetOf(request));
    const id = requestId(headers["x-request-id"]);
    const exchange = new ServerExchange(request, response, fields, target, id, shared);
    clientErrors.follow(exchange);
    this.#turns.take(request, response, () => this.#begin(exchange));
  }

  #begin(exchange: ServerExchange): void {
    try {
      this.#check(exchange);
      if (takesBody(exchange)) this.#readBody(exchange);
      else this.#serve(exchange, noBytes);
    } catch (error) {
      this.fail(exchange, error);
    }
  }

  /** @throws Problem */
  #check(exchange: ServerExchange): void {
    const { gate, shared } = this.#options;
    const { request, resource, headers, method } = exchange;
    checkHead(request);
    checkTransferEncoding(headers);
    if (shared.closing && resource?.path !== "/healthz") {
      throw new Problem("unavailable", "this node is shutting down", { retryAfterMs: 1_000, close: true });
    }
    if (headers.host === undefined && request.httpVersion === "1.1") throw missingHost();
    exchange.allowedOrigin = gate.checkOrigin(headers, request.socket.localAddress);
    if (resource?.isOpen !== true && method !== "OPTIONS") {
      exchange.authorization = this.#service.authorizationOf?.(exchange) ?? headers.authorization;
      exchange.grant = gate.grantOf(exchange.authorization);
    }
  }

  /** @throws Problem */
  #readBody(exchange: ServerExchange): void {
    const { request, headers } = exchange;
    checkContentEncoding(headers);
    this.#checkLength(exchange, Number(headers["content-length"] ?? 0));
    if (this.#expectant.has(request)) exchange.response.writeContinue();
    const limits = (): BodyLimits => this.bodyLimits(exchange);
    collectBody(request, exchange, this.#options.shared.budget, limits, (body) => {
      if (body instanceof Problem) this.fail(exchange, body);
      else this.#serve(exchange, body);
    });
  }

  /** What is announced as too large need not be read first. */
  #checkLength(exchange: Exchange, bytes: number): void {
    if (bytes === 0) return;
    const { bodyBytes, inflightBytes } = this.bodyLimits(exchange);
    if (bytes > bodyBytes) throw closing(tooLarge(exchange, bodyBytes), bytes);
    if (!this.#options.shared.budget.makeRoom(bytes, inflightBytes)) throw closing(noRoom(), bytes);
  }

  #serve(exchange: ServerExchange, body: Uint8Array): void {
    // A client that has gone gets no answer, but what it reserved comes back.
    exchange.response.once("close", () => {
      exchange.release();
      exchange.detach();
    });
    if (exchange.method === "GET") exchange.serveAgain = () => this.#run(exchange, body);
    this.#run(exchange, body);
  }

  #run(exchange: ServerExchange, body: Uint8Array): void {
    try {
      const served = this.#service.serve(exchange, body);
      served?.catch((error: unknown) => this.fail(exchange, error));
    } catch (error) {
      this.fail(exchange, error);
    }
  }
}

/** fastify leaves all options of such a server to whoever makes it. */
function secureBy(tls: TlsIdentity, options: ServerOptions): FastifyServerFactory {
  return (handler) => secureServer(tls, options, handler).setTimeout(stalledMs);
}

/** A form of another system has values and JSON side by side: its handlers say which is too large. */
function bodyBytesMax(
  { resource, target }: Pick<Exchange, "resource" | "target">,
  maxValueBytes: number,
): number {
  if (target.form !== undefined) return Math.max(operationsBytesMax, maxValueBytes);
  const ownBytes: Partial<Record<Registered["kind"], number>> = {
    data: operationsBytesMax,
    admin: jsonBytesMax,
  };
  return (resource && ownBytes[resource.kind]) ?? maxValueBytes;
}

/** Of others it is neither kept nor waited for, and takes no room from anybody (R41). */
function takesBody({ method, headers, target, resource, operation }: ServerExchange): boolean {
  if (method === "GET" || method === "HEAD" || !announcesBody(headers)) return false;
  if (target.form !== undefined) return true;
  return operation !== undefined && (operation.body !== undefined || resource?.kind === "admin");
}

export function missingHost(): Problem {
  return new Problem("bad_request", "the Host header is missing");
}

/** Such a body may be thrown away as it comes, unless it is very long. */
function closing(problem: Problem, bytes: number): Problem {
  const close = bytes > discardedBytesMax;
  return new Problem(problem.code, problem.message, { ...problem.more, close });
}
