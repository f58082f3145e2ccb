/**
 * Registers routes with fastify, and gives their handlers path parameters that are not decoded.
 * @module
 */
import type { IncomingMessage } from "node:http";
import type { FastifyInstance, FastifyRequest, RouteHandlerMethod, RouteShorthandOptions } from "fastify";
import { noBytes } from "#proto";
import { Problem } from "../api/problem.ts";
import { type RouteName, splitUrl, type Target } from "../request/target.ts";
import { type Exchange, fieldValue } from "./exchange.ts";
import type { Handler, ServerExchange } from "./server-exchange.ts";

export interface Route extends RouteName {
  /** In fastify's syntax. A final `*` is captured as `key`. No parameter matches the empty string. */
  readonly paths: readonly string[];
  /** The route's methods, in the order of the `Allow` header. */
  readonly methods: readonly string[];
}

/** One method of a route: its handler, and fastify options such as a schema or hooks. */
export interface Endpoint<Body = Uint8Array> extends RouteShorthandOptions {
  readonly serve: Handler<Body>;
}

/** Any other method is routed as TRACE. Registering all 35 of node:http would add 80 ms to start-up. */
const routedMethods = ["GET", "HEAD", "PUT", "DELETE", "POST", "PATCH", "OPTIONS", "TRACE"];
/** The list is echoed in the response, whose head must stay below 4 KiB. */
const requestedHeadersBytesMax = 2_048;

/** Registers the route's methods, `OPTIONS`, and a 405 response for all other methods. */
export function addRoute<Body>(
  app: FastifyInstance,
  { paths, methods, ...routeName }: Route,
  endpointOf: (method: string) => Endpoint<Body>,
): void {
  const config = { routeName };
  const others = routedMethods.filter((method) => !methods.includes(method));
  const serveOthers = handlerOf((exchange) => serveOtherMethod(exchange, methods));
  for (const url of paths) {
    for (const method of methods) {
      const { serve, ...options } = endpointOf(method);
      app.route({ ...options, method, url, config, handler: handlerOf(serve) });
    }
    app.route({ method: others, url, config, handler: serveOthers });
  }
}

/** The exchange that the listener's first hook attaches to every request. */
export function exchangeOf(request: FastifyRequest): ServerExchange {
  return request.getDecorator<ServerExchange>("exchange");
}

/** Handlers respond through the exchange, not fastify's reply, so that they also run on the fast path. */
function handlerOf<Body>(serve: Handler<Body>): RouteHandlerMethod {
  return (request, reply) => {
    reply.hijack();
    const exchange = exchangeOf(request);
    const body = (request.body ?? noBytes) as Body;
    if (exchange.audit?.holdsAdminChange(() => exchange.run(serve, body), body) !== true)
      exchange.run(serve, body);
  };
}

/**
 * Responds to `OPTIONS`, including a CORS preflight, and rejects any other method.
 * @throws Problem method_not_allowed, headers_too_large
 */
function serveOtherMethod(exchange: Exchange, methods: readonly string[]): void {
  const { method, headers } = exchange;
  const allow = [...methods, "OPTIONS"].join(", ");
  let head = `Allow: ${allow}\r\n`;
  if (method !== "OPTIONS") {
    throw new Problem("method_not_allowed", `${method} is not allowed; use one of ${allow}`, { head });
  }
  if (exchange.allowedOrigin !== undefined) {
    head += `Access-Control-Allow-Methods: ${methods.join(", ")}\r\nAccess-Control-Max-Age: 600\r\n`;
    const requested = headers["access-control-request-headers"];
    if (requested !== undefined && requested.length > requestedHeadersBytesMax) {
      const detail = `Access-Control-Request-Headers has more than ${requestedHeadersBytesMax} bytes`;
      throw new Problem("headers_too_large", detail);
    }
    if (requested !== undefined) head += `Access-Control-Allow-Headers: ${fieldValue(requested)}\r\n`;
  }
  exchange.respond(204, head, noBytes);
}

type Masked = IncomingMessage & { originalMethod?: string | undefined };

/**
 * fastify's `rewriteUrl`. Its router decodes `%` escapes as UTF-8 and ends the path at `#`, but a key may
 * contain any byte. Both characters are therefore replaced by their full-width forms, which cannot occur in a
 * URL: node:http delivers it as Latin-1.
 */
export function maskForRouting(request: Masked): string {
  request.originalMethod = request.method;
  if (!routedMethods.includes(request.method ?? "")) request.method = "TRACE";
  const path = splitUrl(request.url ?? "/")
    .path.replaceAll("%", "％")
    .replaceAll("#", "＃");
  // The router would reject a target such as `*` by itself, without running the hooks.
  return path.startsWith("/") ? path : `/${path}`;
}

/**
 * Undoes `maskForRouting` once fastify has chosen the route.
 * @returns the target, or undefined if a parameter is empty: fastify counts that as a match, but the API does
 *   not
 */
export function unmaskTarget(request: FastifyRequest): Target | undefined {
  const raw: Masked = request.raw;
  raw.method = raw.originalMethod;
  raw.url = request.originalUrl;
  const { routeName } = request.routeOptions.config as { readonly routeName?: RouteName };
  if (routeName === undefined) return unnamedTarget(raw.url);
  const captured: Record<string, string> = {};
  for (const [name, masked] of Object.entries(request.params as Readonly<Record<string, string>>)) {
    if (masked === "") return undefined;
    captured[name === "*" ? "key" : name] = masked.replaceAll("％", "%").replaceAll("＃", "#");
  }
  return { ...routeName, captured, query: splitUrl(raw.url).query };
}

/** The target of a request that matches no route added by `addRoute`. */
export function unnamedTarget(url: string): Target {
  return { name: undefined, captured: {}, query: splitUrl(url).query };
}
