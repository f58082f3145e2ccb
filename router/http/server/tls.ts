import type { RequestListener, ServerOptions } from "node:http";
import { createServer, type Server as SecureServer } from "node:https";
import type { Server as NetServer } from "node:net";
import type { Duplex } from "node:stream";
import type { TlsOptions, Server as TlsServer } from "node:tls";

const handshakeTimeoutMs = 10_000;

/** A listener's TLS configuration, in PEM. */
export interface TlsIdentity {
  readonly cert: string;
  readonly key: string;
  /** The CA for mutual TLS. If set, every client must present a certificate that it has signed. */
  readonly clientCa?: string;
}

/**
 * Creates an HTTPS server.
 * @throws Error if the certificate or key is invalid, or they do not match
 */
export function secureServer(
  tls: TlsIdentity,
  options: ServerOptions,
  handler: RequestListener,
): SecureServer {
  // As with plain node:http, a client that has closed its side can still receive its response.
  const server = createServer({ ...options, allowHalfOpen: true, ...secureOptions(tls) }, handler);
  const sockets = new Set<Duplex>();
  server.on("connection", (socket) => {
    sockets.add(socket);
    socket.once("close", () => sockets.delete(socket));
  });
  // node:http tracks only connections that have completed the handshake, and `close` would wait for the
  // others.
  server.closeAllConnections = () => {
    for (const socket of sockets) socket.destroy();
  };
  // The handshake failed, so no HTTP response can be sent.
  return server
    .removeAllListeners("tlsClientError")
    .on("tlsClientError", (_error, socket) => socket.destroy());
}

/** The TLS options for a server of any protocol. */
export function secureOptions(tls: TlsIdentity): TlsOptions {
  const verifiesClients = tls.clientCa !== undefined;
  return {
    ...contextOf(tls),
    handshakeTimeout: handshakeTimeoutMs,
    requestCert: verifiesClients,
    rejectUnauthorized: verifiesClients,
  };
}

/**
 * Applies to new connections.
 * @throws Error as `secureServer` does
 */
export function renewIdentity(server: NetServer, tls: TlsIdentity): void {
  if ("setSecureContext" in server) (server as TlsServer).setSecureContext(contextOf(tls));
}

function contextOf({ cert, key, clientCa }: TlsIdentity): { cert: string; key: string; ca?: string } {
  return { cert, key, ...(clientCa === undefined ? {} : { ca: clientCa }) };
}

/** The event through which the server passes a new connection to its protocol. */
export function connectionEvent(server: NetServer): "connection" | "secureConnection" {
  return "setSecureContext" in server ? "secureConnection" : "connection";
}
