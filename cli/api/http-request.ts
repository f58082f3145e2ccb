import { type IncomingHttpHeaders, type IncomingMessage, request as plainRequest } from "node:http";

/** For URLs with `https:`; all in PEM. */
export interface ClientTls {
  /** Who signed the servers' certificates; default: whom Node trusts. */
  readonly ca?: Buffer;
  /** For servers that ask who calls. */
  readonly cert?: Buffer;
  readonly key?: Buffer;
}

export interface HttpRequest {
  readonly method: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: Uint8Array;
  readonly tls?: ClientTls;
  /** For all of it, up to the last byte that is read of the answer. */
  readonly timeoutMs: number;
}

export interface HttpReply {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly body: Uint8Array;
}

/** An answer whose head is there. */
export interface HttpAnswer {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  /** All of the body. */
  whole(): Promise<Uint8Array>;
  /**
   * The body as it comes. Leaving the loop ends the connection.
   * @param silenceMs - so long may nothing come while somebody waits for it
   * @throws HttpFailure when it breaks off
   */
  chunks(silenceMs: number): AsyncIterable<Uint8Array>;
}

/** There was no whole answer. */
export class HttpFailure extends Error {
  /** False: no connection was made, so nothing can have been done. */
  readonly connected: boolean;

  constructor(message: string, connected: boolean) {
    super(message);
    this.connected = connected;
  }
}

/** One request and its whole answer. @throws HttpFailure */
export function httpRequest(url: URL, request: HttpRequest): Promise<HttpReply> {
  return httpExchange(url, request, wholeReply);
}

export async function wholeReply(answer: HttpAnswer): Promise<HttpReply> {
  return { status: answer.status, headers: answer.headers, body: await answer.whole() };
}

/**
 * One request on a connection of its own. Not `fetch`: that hides whether anything was sent, which decides
 * what may be tried again, and refuses ports that a cluster may well be on.
 * @param read - what it takes of the answer within the time limit
 * @throws HttpFailure
 */
export async function httpExchange<T>(
  url: URL,
  { method, headers, body, tls, timeoutMs }: HttpRequest,
  read: (answer: HttpAnswer) => Promise<T>,
): Promise<T> {
  const secure = url.protocol === "https:";
  // TLS takes as long to load as all the rest.
  const open = secure ? (await import("node:https")).request : plainRequest;
  return new Promise((resolve, reject) => {
    let connected = false;
    const length = body === undefined ? {} : { "content-length": String(body.length) };
    const outgoing = open(url, { ...tls, method, headers: { ...headers, ...length }, agent: false });
    const timer = setTimeout(
      () => outgoing.destroy(new Error(`no answer in ${Math.round(timeoutMs)} ms`)),
      timeoutMs,
    );
    const fail = (error: Error): void => {
      clearTimeout(timer);
      reject(failureOf(error, connected));
    };
    outgoing.once("socket", (socket) => {
      socket.once(secure ? "secureConnect" : "connect", () => {
        connected = true;
      });
    });
    outgoing.on("error", fail);
    outgoing.once("response", (incoming) => {
      read(answerOf(incoming)).then((answer) => {
        clearTimeout(timer);
        resolve(answer);
      }, fail);
    });
    outgoing.end(body);
  });
}

function answerOf(incoming: IncomingMessage): HttpAnswer {
  return {
    status: incoming.statusCode ?? 0,
    headers: incoming.headers,
    whole: () => readAll(incoming),
    chunks: (silenceMs) => chunksOf(incoming, silenceMs),
  };
}

function failureOf({ code, message }: NodeJS.ErrnoException, connected: boolean): HttpFailure {
  // Who is refused for its certificate hears of it only after TLS has begun; the request was never read.
  const isRefused = code?.startsWith("ERR_SSL_") === true && code.includes("ALERT");
  return new HttpFailure(code ?? message, connected && !isRefused);
}

async function readAll(incoming: IncomingMessage): Promise<Uint8Array> {
  const chunks: Buffer[] = [];
  for await (const chunk of incoming) chunks.push(Buffer.from(chunk));
  return Buffer.concat(chunks);
}

async function* chunksOf(incoming: IncomingMessage, silenceMs: number): AsyncIterable<Uint8Array> {
  const wait = (): NodeJS.Timeout =>
    setTimeout(() => incoming.destroy(new Error(`silent for ${silenceMs} ms`)), silenceMs);
  let waiting = wait();
  try {
    for await (const chunk of incoming) {
      // Whoever takes long over a chunk has not waited for the next.
      clearTimeout(waiting);
      yield chunk;
      waiting = wait();
    }
  } catch (error) {
    throw failureOf(error instanceof Error ? error : new Error(String(error)), true);
  } finally {
    clearTimeout(waiting);
  }
}
