/** The servers beside the cluster. All listen on loopback. @module */
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { type AddressInfo, connect, type Server } from "node:net";
import { join } from "node:path";
import { pipeline } from "node:stream";
import { createServer as createTlsServer } from "node:tls";
import { root } from "../support/launcher/root.ts";
import type { Scope } from "../support/launcher/scope.ts";

const pemPath = (name: string): string => join(root, `transport/testing/${name}.pem`);
/** The authority of the certificate of `serveTls`. */
export const authorityPath: string = pemPath("authority");

/** @returns its URL */
async function listen(scope: Scope, server: Server, protocol = "http"): Promise<string> {
  await once(server.listen(0, "127.0.0.1"), "listening");
  scope.defer(() => void server.close());
  return `${protocol}://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

export function serveEmptyPage(scope: Scope): Promise<string> {
  const server = createServer((_, response) => response.setHeader("content-type", "text/html").end());
  return listen(scope, server);
}

/** Terminates TLS in front of a node. */
export function serveTls(scope: Scope, nodeUrl: string): Promise<string> {
  const identity = { key: readFileSync(pemPath("key")), cert: readFileSync(pemPath("certificate")) };
  const server = createTlsServer(identity, (socket) => {
    const node = connect(Number(new URL(nodeUrl).port), "127.0.0.1");
    // The client reports a connection that breaks.
    pipeline(socket, node, socket, () => {});
  });
  return listen(scope, server, "https");
}

/** Responds to every request as to a put with this revision. As a proxy, it forwards nothing. */
export function serveRevision(scope: Scope, revision: number): Promise<string> {
  const server = createServer((_, response) => response.end(JSON.stringify({ revision })));
  return listen(scope, server);
}

/** Responds to `count` puts, and stops after it has received the next. */
export function servePuts(scope: Scope, count: number): Promise<string> {
  let puts = 0;
  const server = createServer((request, response) => {
    if (request.method === "PUT") puts += 1;
    if (puts > count) return server.close().closeAllConnections();
    for (const name of ["origin", "methods", "headers"])
      response.setHeader(`access-control-allow-${name}`, "*");
    response.end('{"revision":1}');
  });
  return listen(scope, server);
}
