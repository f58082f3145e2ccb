import { once } from "node:events";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import { errorCodes } from "#proto";
import type { Random } from "#runtime";
import { Problem, problemJson } from "../api/problem.ts";
import { RequestGate } from "../auth/gate.ts";
import type { OriginRules } from "../auth/origin.ts";
import type { ConnectionLimit } from "./connection-limit.ts";
import { httpSurplus } from "./surplus.ts";
import { secureServer, type TlsIdentity } from "./tls.ts";

export interface WaitingServerOptions extends OriginRules {
  readonly http: { readonly host: string; readonly port: number };
  readonly tls?: TlsIdentity;
  readonly name: string;
  readonly connections: ConnectionLimit;
  readonly random: Random;
  readonly state: () => WaitingState;
}

export interface WaitingState {
  /** What the node waits for. */
  readonly why: string;
  /** How many more nodes must start before the cluster can be founded. */
  readonly missingFounders?: number | undefined;
}

/**
 * Serves the HTTP port of a node that has no cluster yet, so that an orchestrator does not restart it:
 * `/healthz` succeeds, and every other request gets `unavailable` with the reason, which `/readyz` makes
 * public anyway.
 * @returns a function that frees the port
 * @throws Error if the address cannot be bound
 */
export async function serveWhileWaiting(options: WaitingServerOptions): Promise<() => Promise<void>> {
  const { http, tls, random } = options;
  const gate = new RequestGate({
    hosts: [...options.hosts, http.host],
    corsOrigins: options.corsOrigins,
    random: options.random,
  });
  const problemOf = (request: IncomingMessage): Problem | undefined => {
    try {
      gate.checkOrigin(request.headers, request.socket.localAddress);
    } catch (error) {
      if (error instanceof Problem) return error;
      throw error;
    }
    if (isRead(request) && request.url?.split("?")[0] === "/healthz") return undefined;
    const { why, missingFounders } = options.state();
    const fields = { reasons: [why], missing_founders: missingFounders };
    return new Problem("unavailable", why, { fields, retryAfterMs: 1_000 });
  };
  const handle = (request: IncomingMessage, response: ServerResponse): void => {
    const problem = problemOf(request);
    // No other node has checked this clock, and clients would take the time of their keys from it (R112).
    response.sendDate = false;
    response.setHeader("Cache-Control", "no-store").setHeader("Connection", "close");
    if (problem === undefined) {
      response.writeHead(200, { "Content-Type": "application/json" }).end('{"status":"ok"}');
      return;
    }
    if (problem.more.retryAfterMs !== undefined) response.setHeader("Retry-After", "1");
    response
      .writeHead(errorCodes[problem.code].status, { "Content-Type": "application/problem+json" })
      .end(problemJson(problem, random.hex(8), isRead(request) ? undefined : "not_applied"));
  };
  const server = tls === undefined ? createServer(handle) : secureServer(tls, {}, handle);
  options.connections.apply(server, httpSurplus({ ownName: options.name, requestId: () => random.hex(8) }));
  await once(server.listen(http.port, http.host), "listening");
  return async () => {
    if (!server.listening) return;
    const closed = once(server.close(), "close");
    server.closeAllConnections();
    await closed;
  };
}

function isRead({ method }: IncomingMessage): boolean {
  return method === "GET" || method === "HEAD";
}
