import { connect, isIP, type Socket } from "node:net";
import { connect as connectSecurely } from "node:tls";
import type { HostPort } from "./requests.ts";
import { ResponseReader } from "./response.ts";

/** Shared by all connections: each chunk is consumed before the next is read from any socket. */
const inbox = Buffer.alloc(64 * 1024);

export interface ConnectionEvents {
  readonly onOpen: () => void;
  /** @param body - a view, valid only during the call */
  readonly onResponse: (status: number, body: Uint8Array) => void;
  /** The connection failed, broke or delivered invalid HTTP. Not called after `close`. */
  readonly onLost: (reason: string) => void;
}

/** Certificates and key in PEM, in addition to the system's. */
export interface Tls {
  readonly ca?: string;
  readonly cert?: string;
  readonly key?: string;
}

/** A keep-alive connection with one request in flight, directly on a socket. */
export class Connection {
  readonly #socket: Socket;
  readonly #reader: ResponseReader = new ResponseReader();
  readonly #events: ConnectionEvents;
  #over = false;

  constructor({ host, port }: HostPort, events: ConnectionEvents, tls?: Tls) {
    this.#events = events;
    const onread = { buffer: inbox, callback: (length: number) => this.#onRead(length) };
    const options = { host, port, noDelay: true, onread };
    // SNI does not allow an IP address.
    const named = isIP(host) === 0 ? { servername: host } : {};
    this.#socket = tls === undefined ? connect(options) : connectSecurely({ ...options, ...named, ...tls });
    this.#socket.once(tls === undefined ? "connect" : "secureConnect", events.onOpen);
    this.#socket.once("error", (error) => this.#lose(error.message));
    this.#socket.once("close", () => this.#lose("closed by the server"));
  }

  /** @param request - must not be modified until the response arrives */
  send(request: Uint8Array): void {
    this.#socket.write(request);
  }

  close(): void {
    this.#over = true;
    this.#socket.destroy();
  }

  #onRead(length: number): boolean {
    if (this.#over) return false;
    const progress = this.#reader.feed(inbox.subarray(0, length));
    if (progress === "whole") this.#events.onResponse(this.#reader.status, this.#reader.body);
    else if (progress === "broken") this.#lose("invalid HTTP response");
    return true;
  }

  #lose(reason: string): void {
    if (this.#over) return;
    this.close();
    this.#events.onLost(reason);
  }
}
