import { Connection } from "./connection.ts";
import type { HostPort } from "./requests.ts";

export type Reply =
  | { readonly kind: "answer"; readonly status: number; readonly body: string }
  /** No connection was established, so the request was not applied. */
  | { readonly kind: "unsent" }
  /** The request was sent but got no response. Its outcome is unknown. */
  | { readonly kind: "lost" };

/** Sends one request at a time over a keep-alive connection, and moves to the next host after a failure. */
export class Caller {
  readonly #hosts: readonly HostPort[];
  readonly #timeoutMs: number;
  #at: number;
  #connection: Connection | undefined;
  #onOpen: (open: boolean) => void = () => {};
  #onReply: (reply: Reply) => void = () => {};

  /** @param first - index of the first host, modulo the number of hosts */
  constructor(hosts: readonly HostPort[], first: number, timeoutMs: number) {
    this.#hosts = hosts;
    this.#at = first;
    this.#timeoutMs = timeoutMs;
  }

  /**
   * Connects ahead of the first call.
   * @returns false if the connection failed; the next call tries the next host
   */
  open(): Promise<boolean> {
    if (this.#connection !== undefined) return Promise.resolve(true);
    return new Promise((resolve) => {
      this.#onOpen = resolve;
      this.#connection = new Connection(this.#host, {
        onOpen: () => resolve(true),
        onResponse: (status, body) =>
          this.#settle({ kind: "answer", status, body: Buffer.from(body).toString() }),
        onLost: () => this.#lose(),
      });
    });
  }

  /** Never rejects. */
  async call(method: "GET" | "PUT", path: string, body = ""): Promise<Reply> {
    if (!(await this.open())) return { kind: "unsent" };
    const { host, port } = this.#host;
    const length = method === "PUT" ? `Content-Length: ${Buffer.byteLength(body)}\r\n` : "";
    const timer = setTimeout(() => this.#lose(), this.#timeoutMs);
    const reply = await new Promise<Reply>((resolve) => {
      this.#onReply = resolve;
      // The connection may have broken since it was opened.
      if (this.#connection === undefined) resolve({ kind: "unsent" });
      else
        this.#connection.send(
          Buffer.from(`${method} ${path} HTTP/1.1\r\nHost: ${host}:${port}\r\n${length}\r\n${body}`),
        );
    });
    clearTimeout(timer);
    return reply;
  }

  close(): void {
    this.#connection?.close();
    this.#connection = undefined;
  }

  get #host(): HostPort {
    const host = this.#hosts[this.#at % this.#hosts.length];
    if (host === undefined) throw new RangeError("a caller needs hosts");
    return host;
  }

  #settle(reply: Reply): void {
    this.#onReply(reply);
    this.#onReply = () => {};
  }

  #lose(): void {
    this.close();
    this.#at++;
    this.#onOpen(false);
    this.#settle({ kind: "lost" });
  }
}
