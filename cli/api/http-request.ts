/**
 * The command's HTTP requests. A command makes few, so it uses `node:http`, which loads in a fraction of the
 * time of undici (ADR 99).
 * @module
 */
import type { IncomingMessage } from "node:http";
import type { ChunkReader, HttpInit, HttpResponse } from "#client/requests";
import type { ClientTls } from "./tls.ts";

/**
 * Sends a request on a connection of its own. It does not follow redirects.
 * @param onConnect - called when the connection is established, after which the request may have reached the
 *   server
 * @throws TypeError with the socket's error as its `cause`, like `fetch`
 */
export function sendRequest(
  url: string,
  { method, headers, body, signal }: HttpInit,
  tls: ClientTls = {},
  onConnect?: () => void,
): Promise<NodeResponse> {
  const isSecure = url.startsWith("https:");
  // An import would load TLS for every command, and undici for `http.WebSocket`.
  const http = isSecure ? process.getBuiltinModule("https") : process.getBuiltinModule("http");
  return new Promise((resolve, reject) => {
    if (signal.aborted) return reject(signal.reason);
    const options = { ...tls, agent: false, method, headers };
    const request = http.request(url, options, (stream) => resolve(new NodeResponse(stream)));
    const fail = (cause: Error): void => reject(new TypeError("fetch failed", { cause }));
    signal.addEventListener("abort", () => {
      fail(new Error("aborted"));
      // An error would go to the socket, which loses its listener if the response has just been completed.
      request.destroy();
    });
    if (onConnect)
      request.once("socket", (socket) => socket.once(isSecure ? "secureConnect" : "connect", onConnect));
    request.on("error", fail);
    // node:http frames the body of a DELETE only if it is told the length.
    const bytes = typeof body === "string" ? Buffer.from(body) : body;
    if (bytes !== null) request.setHeader("content-length", bytes.length);
    request.end(bytes);
  });
}

export class NodeResponse implements HttpResponse {
  readonly status: number;
  readonly headers: HttpResponse["headers"];
  /** The body, unread. Destroying it closes the connection. */
  readonly stream: IncomingMessage;

  constructor(stream: IncomingMessage) {
    this.status = stream.statusCode ?? 0;
    this.headers = { get: (name) => stream.headers[name]?.toString() ?? null };
    this.stream = stream;
  }

  get body(): HttpResponse["body"] {
    return { getReader: () => this.#reader() };
  }

  async arrayBuffer(): Promise<ArrayBuffer> {
    const chunks: Uint8Array[] = await this.stream.toArray().catch(terminated);
    return new Uint8Array(Buffer.concat(chunks)).buffer;
  }

  #reader(): ChunkReader {
    const chunks = this.stream[Symbol.asyncIterator]();
    return {
      read: () => chunks.next().catch(terminated),
      cancel: async () => void this.stream.destroy(),
    };
  }
}

function terminated(cause: unknown): never {
  throw new TypeError("terminated", { cause });
}
