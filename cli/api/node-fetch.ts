import { type IncomingMessage, request as plainRequest } from "node:http";
import type { HttpInit, HttpResponse } from "#client/caller";

/** TLS material for `https:` URLs, in PEM. */
export interface ClientTls {
  /** The CAs that signed the servers' certificates. Default: those that Node trusts. */
  readonly ca?: Buffer;
  /** For servers that require a client certificate. */
  readonly cert?: Buffer;
  readonly key?: Buffer;
}

export interface NodeResponse extends HttpResponse {
  /** The body, unread. Destroying it closes the connection. */
  readonly stream: IncomingMessage;
}

/**
 * A `fetch` on `node:http`, with one connection per request. The global `fetch` takes no TLS options, rejects ports that a
 * cluster may use, hides whether a request was sent, and is slow to load.
 * @param onConnect - called once the request may have reached the server
 * @throws TypeError with the socket's error as its `cause`, like the global `fetch`
 */
export async function nodeFetch(
  url: string,
  { method, headers, body, signal }: HttpInit,
  tls: ClientTls = {},
  onConnect: () => void = () => {},
): Promise<NodeResponse> {
  const target = new URL(url);
  const isSecure = target.protocol === "https:";
  // TLS takes as long to load as the rest of the command.
  const open = isSecure ? (await import("node:https")).request : plainRequest;
  const length = body === null ? {} : { "content-length": Buffer.byteLength(body) };
  return new Promise((resolve, reject) => {
    open(target, {
      ...tls,
      method,
      headers: { ...Object.fromEntries(headers), ...length },
      signal,
      agent: false,
    })
      .once("socket", (socket) => socket.once(isSecure ? "secureConnect" : "connect", onConnect))
      .once("response", (stream) => resolve(responseOf(stream)))
      .on("error", (cause) => reject(new TypeError("fetch failed", { cause })))
      .end(body ?? undefined);
  });
}

function responseOf(stream: IncomingMessage): NodeResponse {
  const { statusCode: status = 0, headers } = stream;
  const read = async (): Promise<Buffer> => {
    const chunks: Buffer[] = [];
    for await (const chunk of stream) chunks.push(chunk);
    return Buffer.concat(chunks);
  };
  return {
    ok: status < 400,
    status,
    headers: { get: (name) => headers[name]?.toString() ?? null },
    text: async () => (await read()).toString(),
    arrayBuffer: async () => new Uint8Array(await read()).buffer,
    stream,
  };
}
