import { Agent, type IncomingHttpHeaders, request } from "node:http";
import { Agent as SecureAgent, request as secureRequest } from "node:https";

export interface Reply {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly body: Buffer;
}

export interface CallOptions {
  readonly body?: Uint8Array | string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly timeoutMs?: number;
}

/** No response arrived. `neverSent` means that the server cannot have seen the request. */
export class NoReply extends Error {
  override readonly name = "NoReply";
  readonly neverSent: boolean;

  constructor(cause: NodeJS.ErrnoException) {
    super(cause.message, { cause });
    // Only a refused new connection proves that nothing was sent.
    this.neverSent = cause.code === "ECONNREFUSED";
  }
}

const timeoutMs = 15_000;

/** A keep-alive client of one server. */
export class HttpClient {
  readonly name: string;
  readonly port: number;
  readonly host: string;
  readonly #agent: Agent;
  readonly #isSecure: boolean;

  /** @param ca - the CA of the server's certificate in PEM; without it the client uses plain HTTP */
  constructor(name: string, port: number, ca?: Buffer, host = "127.0.0.1") {
    this.name = name;
    this.port = port;
    this.host = host;
    const options = { keepAlive: true, maxSockets: 128 };
    this.#isSecure = ca !== undefined;
    this.#agent = ca === undefined ? new Agent(options) : new SecureAgent({ ...options, ca });
  }

  get url(): string {
    return `${this.#isSecure ? "https" : "http"}://${this.host}:${this.port}`;
  }

  /** @throws NoReply */
  call(method: string, path: string, options: CallOptions = {}): Promise<Reply> {
    return new Promise((resolve, reject) => {
      const fail = (error: Error): void => reject(new NoReply(error));
      const open = this.#isSecure ? secureRequest : request;
      const outgoing = open(
        {
          agent: this.#agent,
          host: this.host,
          port: this.port,
          method,
          path,
          headers: { ...lengthOf(options.body), ...options.headers },
          timeout: options.timeoutMs ?? timeoutMs,
        },
        (incoming) => {
          const parts: Buffer[] = [];
          incoming.on("data", (part: Buffer) => parts.push(part));
          incoming.once("error", fail);
          incoming.once("end", () => {
            const { statusCode = 0, headers } = incoming;
            resolve({ status: statusCode, headers, body: Buffer.concat(parts) });
          });
        },
      );
      outgoing.once("error", fail);
      outgoing.once("timeout", () => outgoing.destroy(new Error("client timeout")));
      outgoing.end(options.body);
    });
  }

  /** @throws Error unless the response is a 200 with JSON */
  async json<T>(path: string): Promise<T> {
    const reply = await this.call("GET", path);
    if (reply.status !== 200) throw new Error(`GET ${path}: ${reply.status} ${reply.body.toString()}`);
    return JSON.parse(reply.body.toString());
  }

  close(): void {
    this.#agent.destroy();
  }
}

function lengthOf(body: Uint8Array | string | undefined): Record<string, string> {
  return body === undefined ? {} : { "content-length": String(Buffer.byteLength(body)) };
}

export function textOf(reply: Reply): string {
  return reply.body.toString();
}

export function header(reply: Reply, name: string): string | undefined {
  const value = reply.headers[name];
  return Array.isArray(value) ? value.join(", ") : value;
}

/** The revision in the `ETag`, or 0 if there is none, as for an absent key. */
export function revisionOf(reply: Reply): number {
  return Number(/"(\d+)"/.exec(header(reply, "etag") ?? "")?.[1] ?? 0);
}

/** The fields of an error body that tests read. */
export interface ProblemBody {
  readonly type: string;
  readonly title: string;
  readonly status: number;
  readonly code: string;
  readonly detail: string;
  readonly retryable: boolean;
  readonly request_id: string;
  readonly outcome?: string;
}

/** @returns undefined if the body is not a problem document */
export function problemOf(reply: Reply): ProblemBody | undefined {
  if (header(reply, "content-type")?.startsWith("application/problem+json") !== true) return undefined;
  return reply.body.length === 0 ? undefined : JSON.parse(textOf(reply));
}
