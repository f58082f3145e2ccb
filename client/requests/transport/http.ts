/**
 * The part of HTTP that the client uses. `fetch` and the transport for Node provide it.
 * @module
 */
import type { Signal } from "./request-control.ts";

export interface HttpInit {
  readonly method: string;
  /** The headers, by lower-case name. */
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string | Uint8Array | null;
  readonly signal: Signal;
  /** Called in Node once the request has an established connection, and so may reach the server. */
  readonly onConnect?: () => void;
}

export interface ChunkReader {
  read(): Promise<{ readonly value?: Uint8Array | undefined }>;
  cancel(reason?: Error): Promise<void>;
}

export interface HttpResponse {
  readonly status: number;
  readonly headers: Pick<Headers, "get">;
  readonly body: { getReader(): ChunkReader } | null;
  /** The response has come through an HTTP proxy, which may have sent the request more than once. */
  readonly isRelayed?: boolean | undefined;
  arrayBuffer(): Promise<ArrayBuffer>;
}

export interface HttpFetch {
  (url: string, init: HttpInit): Promise<HttpResponse>;
  /** Reports that a request to this address has had no response for `silentMs`. */
  onSilence?: (url: string, silentMs: number) => void;
  /** The transport itself may send a request more than once, without reporting it. */
  mayResend?: boolean;
}

/** A complete response. */
export interface Reply extends Pick<HttpResponse, "status" | "headers" | "isRelayed"> {
  readonly body: Uint8Array;
}

/** Reads the complete response. */
export async function replyOf(response: HttpResponse): Promise<Reply> {
  return {
    status: response.status,
    headers: response.headers,
    isRelayed: response.isRelayed,
    body: new Uint8Array(await response.arrayBuffer()),
  };
}

const decoder = new TextDecoder();

export function jsonOf<T>({ body }: Pick<Reply, "body">): T {
  return JSON.parse(decoder.decode(body));
}

/** Adds the token, if there is one. A token that was read from a file may end in a line break. */
export function withToken(headers: HttpInit["headers"], token: string | undefined): HttpInit["headers"] {
  return token === undefined ? headers : { ...headers, authorization: `Bearer ${token}`.trimEnd() };
}

/**
 * Guards against header injection.
 * @throws TypeError, as `Headers` does
 */
export function checkHeader(name: string, value: string): void {
  if (/[^\t -~\x80-\xff]/.test(value)) throw new TypeError(`the header ${name} has an invalid character`);
}

/** The headers of a frame. Most are never read, so they are not parsed in advance. */
export class HeadFields {
  readonly #head: string;
  readonly #lowerCase: string;

  constructor(head: string) {
    this.#head = head;
    this.#lowerCase = head.toLowerCase();
  }

  get(name: string): string | null {
    const at = this.#lowerCase.indexOf(`\n${name}:`);
    return at < 0 ? null : this.#head.slice(at + name.length + 2, this.#head.indexOf("\r", at)).trim();
  }
}
