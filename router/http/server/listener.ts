import type { IncomingMessage, RequestListener, Server, ServerOptions } from "node:http";
import type { Socket } from "node:net";
import {
  type FastifyInstance,
  type FastifyReply,
  type FastifyRequest,
  type FastifyServerFactory,
  fastify,
  type HookHandlerDoneFunction,
  type InjectOptions,
  type LightMyRequestResponse,
} from "fastify";
import { noBytes } from "#proto";
import { InvariantError, invariant } from "#runtime";
import { Problem } from "../api/problem.ts";
import type { Registered } from "../api/resources.ts";
import { plainAddress } from "../audit/request-audit.ts";
import { auditOf } from "../audit/subjects.ts";
import { checkCluster, checkHead, type RequestGate } from "../auth/gate.ts";
import { keepAliveMs } from "../fast-path/exchange.ts";
import { type BodyLimits, collectBody, overBudget, tooLarge } from "../request/body.ts";
import { checkContentEncoding, checkTransferEncoding } from "../request/codings.ts";
import { rejectConditions } from "../request/conditions.ts";
import { jsonBytesMax, operationsBytesMax } from "../request/json-body.ts";
import { compileValidator } from "../request/validation.ts";
import { AcceptBurst } from "./accept-burst.ts";
import { exchangeOf, maskForRouting, unmaskTarget, unnamedTarget } from "./add-route.ts";
import { type ClientErrors, connectCode } from "./client-errors.ts";
import type { ConnectionLimit } from "./connection-limit.ts";
import type { Exchange, ExchangeOptions } from "./exchange.ts";
import { announcesBody } from "./linger.ts";
import { PipelineQueue } from "./pipeline-queue.ts";
import { ServerExchange } from "./server-exchange.ts";
import type { HttpLimits, Service } from "./service.ts";
import { httpSurplus } from "./surplus.ts";
import { renewIdentity, secureServer, type TlsIdentity } from "./tls.ts";
import { stalledMs, type UnreadResponses } from "./unread.ts";

/** The limit of node:http's parser. Above `partBytesMax`, so an error can usually name the oversized part. */
const headBytesMax = 256 * 1024;
/** The body of a rejected request is drained up to this size, so that the connection can be reused. */
const discardedBytesMax = 4 * 1024 * 1024;
/** The time within which a request must arrive completely. */
const requestTimeoutMs = 300_000;
export const backlog = 4_096;

/** Without these, fastify loads its own compilers, which no route uses and which slow a node's start. */
const compilersFactory = { buildValidator: noCompiler, buildSerializer: noCompiler };

function noCompiler(): never {
  throw new InvariantError("routes use only compileValidator, and have no response schema");
}

/** State that all listeners of a server share. */
export interface ListenerOptions {
  readonly gate: RequestGate;
  readonly shared: ExchangeOptions;
  /** Requests that wait for earlier ones. In `shared.unread`, they would defer the reads they wait for. */
  readonly pipelined: UnreadResponses;
  readonly clientErrors: ClientErrors;
  readonly connections: ConnectionLimit;
  /** Called for each request, because these settings can change at run time. */
  readonly limits: () => HttpLimits;
  /** @param supplied - the client's `X-Request-Id`, which is used if it is valid */
  readonly requestId: (supplied: string | string[] | undefined) => string;
  /** If absent, the port serves plain HTTP. */
  readonly tls: TlsIdentity | undefined;
}

/**
 * One port, served by one fastify instance. Each request passes the `onRequest` hooks (pipelining order,
 * limits, origin, cluster, token) and the body parser before it reaches a route of the service.
 */
export class HttpListener {
  readonly #service: Service;
  readonly #options: ListenerOptions;
  readonly #app: FastifyInstance;
  readonly #pipeline: PipelineQueue;
  readonly #burst = new AcceptBurst();
  /** Requests with `Expect: 100-continue`, whose clients send the body only after the interim response. */
  readonly #expectsContinue = new WeakSet<IncomingMessage>();
  /** Requests that fastify has routed although a path parameter is empty. */
  readonly #unmatched = new WeakSet<ServerExchange>();

  constructor(service: Service, options: ListenerOptions) {
    this.#service = service;
    this.#options = options;
    this.#pipeline = new PipelineQueue(options.pipelined);
    this.#app = this.#createApp();
    this.#addLifecycle(this.#app);
    service.register(this.#app);
  }

  get server(): Server {
    return this.#app.server;
  }

  /** @param port - 0 for any free port */
  async listen(host: string, port: number): Promise<{ host: string; port: number }> {
    const { connections, shared, requestId } = this.#options;
    const surplus = httpSurplus({ ownName: shared.ownName, requestId: () => requestId(undefined) });
    connections.apply(this.server, surplus);
    this.server.on("connection", () => this.#burst.onConnection());
    await this.#app.listen({ host, port, backlog });
    for (const server of secondaryServers(this.#app)) connections.apply(server, surplus);
    this.#options.gate.allow(host);
    const address = this.server.address();
    return typeof address === "object" && address !== null
      ? { host: address.address, port: address.port }
      : { host, port };
  }

  /**
   * Applies to new connections.
   * @throws Error if the certificate or key is invalid, or they do not match
   */
  replaceTls(tls: TlsIdentity): void {
    renewIdentity(this.server, tls);
  }

  /** Ends the service's streams and long polls. */
  drain(): void {
    this.#service.close?.();
  }

  /** Resolves when all connections have closed. */
  async close(): Promise<void> {
    await this.#app.close();
  }

  /** Destroys all remaining connections. */
  closeAll(): void {
    this.server.closeAllConnections();
  }

  /** Serves a request without a socket, for tests and the simulator. */
  inject(request: InjectOptions): Promise<LightMyRequestResponse> {
    return this.#app.inject(request);
  }

  /** Resolves to the function that serves a request of `node:http`, or of an imitation of it. */
  async requestListener(): Promise<RequestListener> {
    await this.#app.ready();
    return this.#app.routing;
  }

  /** Checks the cluster and the body of a request from the fast path, and then serves it. Never throws. */
  serveFastPath(exchange: Exchange, body: Uint8Array, serve: () => void): void {
    try {
      checkCluster(exchange.headers, this.#options.shared.cache);
      exchange.audit = auditOf(this.#options.shared.audit, exchange);
      checkDeletion(exchange);
      if (body.length > 0) checkContentEncoding(exchange.headers);
      this.#checkLength(exchange, body.length);
      this.#options.shared.budget.take(exchange, body.length);
    } catch (error) {
      return exchange.failWith(error);
    }
    if (!this.#burst.isActive) return admit(exchange, body, serve);
    this.#burst.defer(() => {
      if (exchange.confirmToken()) admit(exchange, body, serve);
    });
  }

  bodyLimits(exchange: Pick<Exchange, "resource" | "target">): BodyLimits {
    const { maxValueBytes, maxInflightBytes } = this.#options.limits();
    return { bodyBytes: bodyBytesMax(exchange, maxValueBytes), inflightBytes: maxInflightBytes };
  }

  #createApp(): FastifyInstance {
    const { clientErrors, tls } = this.#options;
    const timeouts = { keepAliveTimeout: keepAliveMs, requestTimeout: requestTimeoutMs };
    // `#check` rejects a missing Host header, in the API's error format.
    const http = { maxHeaderSize: headBytesMax, requireHostHeader: false };
    const app = fastify({
      logger: false,
      ...timeouts,
      connectionTimeout: stalledMs,
      forceCloseConnections: "idle",
      return503OnClosing: false,
      exposeHeadRoutes: false,
      http,
      ...(tls === undefined ? {} : { serverFactory: tlsServerFactory(tls, { ...http, ...timeouts }) }),
      schemaController: { compilersFactory },
      rewriteUrl: maskForRouting,
      routerOptions: { maxParamLength: headBytesMax },
      clientErrorHandler: (error, socket) => clientErrors.respond(error, socket),
    });
    app.server.on("checkContinue", (request, response) => {
      this.#expectsContinue.add(request);
      app.server.emit("request", request, response);
    });
    // node:http would reject an unknown expectation in its own format. Ignoring it is allowed (RFC 9110,
    // 10.1.1).
    app.server.on("checkExpectation", (request, response) => app.server.emit("request", request, response));
    app.server.on("connect", (_request, socket) => {
      // node:http has removed its own listener, so a reset by the client would end the process.
      socket.on("error", () => {});
      clientErrors.respond(Object.assign(new Error(), { code: connectCode }), socket as Socket);
    });
    // By default node:http closes a connection at the client's FIN, and drops the responses that are still
    // due.
    Object.assign(app.server, { httpAllowHalfOpen: true });
    app.server.maxHeadersCount = 0;
    return app;
  }

  #addLifecycle(app: FastifyInstance): void {
    app.decorateRequest("exchange", null);
    app.addHook("onRequest", (request, reply, done) => this.#receive(request, reply, done));
    app.addHook("onRequest", (request, _reply, done) => {
      this.#check(exchangeOf(request));
      done();
    });
    // Every body is collected as bytes, within the memory budget. Its route decides how to decode it.
    app.removeAllContentTypeParsers();
    app.addContentTypeParser("*", (request, _payload, done) => {
      const exchange = exchangeOf(request);
      if (!takesBody(exchange)) done(null, noBytes);
      else this.#readBody(exchange, (body) => (body instanceof Problem ? done(body) : done(null, body)));
    });
    app.setValidatorCompiler(compileValidator);
    app.setErrorHandler((error, request, reply) => {
      reply.hijack();
      const exchange = exchangeOf(request);
      // The dashboard finds out in this way whether it must show its sign-in page.
      const isProbe = exchange.target.name === "access" && exchange.authorization === undefined;
      if (error instanceof Problem && error.code === "unauthenticated" && !isProbe) {
        const protocol = this.#service.protocol ?? "http";
        const address = plainAddress(exchange.address);
        this.#options.shared.audit.rejectCredentials(protocol, address, exchange.authorization !== undefined);
      }
      exchange.failWith(error);
    });
    app.setNotFoundHandler(() => {
      throw this.#notFound();
    });
  }

  /** Creates the exchange, and calls `done` once the connection's earlier requests have their responses. */
  #receive(request: FastifyRequest, reply: FastifyReply, done: HookHandlerDoneFunction): void {
    const { clientErrors, requestId, shared } = this.#options;
    const { headers } = request.raw;
    const fields = { headers, contentType: headers["content-type"] };
    const matched = unmaskTarget(request);
    const target = matched ?? unnamedTarget(request.originalUrl);
    const id = requestId(headers["x-request-id"]);
    const exchange = new ServerExchange(request.raw, reply.raw, fields, target, id, shared);
    exchange.statusOf = this.#service.statusOf;
    exchange.address = request.raw.socket.remoteAddress;
    if (matched === undefined) this.#unmatched.add(exchange);
    request.setDecorator("exchange", exchange);
    // fastify would reject a malformed Content-Type, but a value may have any. The exchange keeps the real
    // one.
    request.headers = { "content-type": "application/octet-stream" };
    clientErrors.follow(exchange);
    this.#pipeline.enqueue(request.raw, reply.raw, done);
  }

  #notFound(): Problem {
    return new Problem("no_such_route", this.#service.notFoundText ?? "no route matches this path");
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
    checkCluster(headers, shared.cache);
    if (resource?.isOpen !== true && method !== "OPTIONS") {
      exchange.authorization = this.#service.authorizationOf?.(exchange) ?? headers.authorization;
      exchange.permissions = gate.permissionsOf(exchange.authorization, headers);
    }
    if (this.#unmatched.has(exchange)) throw this.#notFound();
    exchange.audit = auditOf(shared.audit, exchange);
    checkDeletion(exchange);
  }

  /** @throws Problem */
  #readBody(exchange: ServerExchange, done: (body: Uint8Array | Problem) => void): void {
    const { request, headers } = exchange;
    checkContentEncoding(headers);
    this.#checkLength(exchange, Number(headers["content-length"] ?? 0));
    if (this.#expectsContinue.has(request)) exchange.response.writeContinue();
    const limits = (): BodyLimits => this.bodyLimits(exchange);
    const { gate, shared } = this.#options;
    const { epoch } = gate.tokens;
    collectBody(request, exchange, shared.budget, limits, (body) => {
      // A body can take minutes to arrive, and the token may have been revoked meanwhile (R83).
      try {
        if (gate.tokens.epoch !== epoch && exchange.permissions.digest !== undefined)
          exchange.permissions = gate.permissionsOf(exchange.authorization, headers);
      } catch (error) {
        if (error instanceof Problem) return done(error);
        throw error;
      }
      done(body);
    });
  }

  /** Rejects a body by its announced length, before it is read. */
  #checkLength(exchange: Exchange, bytes: number): void {
    if (bytes === 0) return;
    const { bodyBytes, inflightBytes } = this.bodyLimits(exchange);
    if (bytes > bodyBytes) throw closeIfLarge(tooLarge(exchange, bodyBytes), bytes);
    if (!this.#options.shared.budget.makeSpace(bytes, inflightBytes, exchange.permissions.principal))
      throw closeIfLarge(overBudget(), bytes);
  }
}

/**
 * A deletion must not ignore the condition that was meant to restrict it.
 * @throws Problem
 */
function checkDeletion({ method, resource, headers }: Exchange): void {
  if (method === "DELETE" && resource?.DELETE !== undefined && resource.kind !== "key")
    rejectConditions(headers);
}

/** Never throws. */
function admit(exchange: Exchange, body: Uint8Array, serve: () => void): void {
  try {
    exchange.admit(body.length, serve);
  } catch (error) {
    exchange.failWith(error);
  }
}

/** fastify starts another server for each further address of `localhost`, and has no public list of them. */
function secondaryServers(app: FastifyInstance): readonly Server[] {
  const key = Object.getOwnPropertySymbols(app).find((one) => one.description === "fastify.serverBindings");
  invariant(key !== undefined, "fastify lists its secondary servers");
  return Reflect.get(app, key);
}

/** fastify applies none of its server options to a server from a factory. */
function tlsServerFactory(tls: TlsIdentity, options: ServerOptions): FastifyServerFactory {
  return (handler) => secureServer(tls, options, handler).setTimeout(stalledMs);
}

/** A compatibility API takes values and JSON, so it gets the larger limit. Handlers check the exact one. */
function bodyBytesMax(
  { resource, target }: Pick<Exchange, "resource" | "target">,
  maxValueBytes: number,
): number {
  if (target.compatRoute !== undefined) return Math.max(operationsBytesMax, maxValueBytes);
  const ownBytes: Partial<Record<Registered["kind"], number>> = {
    data: operationsBytesMax,
    admin: jsonBytesMax,
  };
  return resource?.bodyBytesMax ?? (resource && ownBytes[resource.kind]) ?? maxValueBytes;
}

/** Whether the route uses a body. Any other body is not buffered or awaited, so it uses no budget (R41). */
function takesBody({ headers, target, resource, operation }: ServerExchange): boolean {
  if (!announcesBody(headers)) return false;
  if (target.compatRoute !== undefined) return true;
  return operation !== undefined && (operation.body !== undefined || resource?.kind === "admin");
}

export function missingHost(): Problem {
  return new Problem("bad_request", "the Host header is missing");
}

/** Keeps the connection open and drains the rejected body, unless the body is very large. */
function closeIfLarge(problem: Problem, bytes: number): Problem {
  const close = bytes > discardedBytesMax;
  return new Problem(problem.code, problem.message, { ...problem.more, close });
}
