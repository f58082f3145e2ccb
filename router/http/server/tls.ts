import type { RequestListener, Server, ServerOptions } from "node:http";
import { createServer, type Server as SecureServer } from "node:https";
import type { Server as NetServer } from "node:net";
import type { Duplex } from "node:stream";
import type { TlsOptions, Server as TlsServer } from "node:tls";

/** Whoever connects must have shown who it is within this, ms. */
const handshakeTimeoutMs = 10_000;

/** What a listener shows its clients, and asks them for; all in PEM. */
export interface TlsIdentity {
  readonly cert: string;
  readonly key: string;
  /** Who signs the certificates of clients: without one of theirs nobody gets in. Absent: nobody is asked. */
  readonly clientCa?: string;
}

/** An HTTP server that speaks through TLS alone. @throws Error when certificate and key are none, or no pair */
export function secureServer(
  tls: TlsIdentity,
  options: ServerOptions,
  handler: RequestListener,
): SecureServer {
  // As node:http's own: who has said all it wants may still hear the answer.
  const server = createServer({ ...options, allowHalfOpen: true, ...secureOptions(tls) }, handler);
  const sockets = new Set<Duplex>();
  server.on("connection", (socket) => {
    sockets.add(socket);
    socket.once("close", () => sockets.delete(socket));
  });
  // node:http knows only those that have spoken TLS, and would wait for the others.
  server.closeAllConnections = () => {
    for (const socket of sockets) socket.destroy();
  };
  // No HTTP has been spoken yet: there is nobody to answer.
  return server
    .removeAllListeners("tlsClientError")
    .on("tlsClientError", (_error, socket) => socket.destroy());
}

/** What any server needs to speak through TLS alone. */
export function secureOptions(tls: TlsIdentity): TlsOptions {
  const asksClients = tls.clientCa !== undefined;
  return {
    ...contextOf(tls),
    handshakeTimeout: handshakeTimeoutMs,
    requestCert: asksClients,
    rejectUnauthorized: asksClients,
  };
}

/** For all connections that come from now on. @throws Error as `secureServer` */
export function renewIdentity(server: NetServer, tls: TlsIdentity): void {
  if ("setSecureContext" in server) (server as TlsServer).setSecureContext(contextOf(tls));
}

function contextOf({ cert, key, clientCa }: TlsIdentity): { cert: string; key: string; ca?: string } {
  return { cert, key, ...(clientCa === undefined ? {} : { ca: clientCa }) };
}

/** The event with which a server hands node:http a connection to read requests from. */
export function connectionEvent(server: Server): "connection" | "secureConnection" {
  return "setSecureContext" in server ? "secureConnection" : "connection";
}
