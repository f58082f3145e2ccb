import type { Server, Socket } from "node:net";
import type { Cancel, Clock, Logger } from "#runtime";
import { connectionEvent } from "./tls.ts";

/** Limit of the connections per port, for any protocol. */
export const connectionsMax = 10_000;
/** The connections beyond the limit that stay open to receive their rejection. */
export const surplusConnectionsMax = 32;
/** How long such a connection stays open. */
export const surplusMs = 2_000;
const warningIntervalMs = 60_000;

/** How a protocol treats a connection beyond the limit. */
export interface SurplusProtocol {
  /** The error that the client receives. */
  rejection(): string;
  /** @returns the request to serve, if these first bytes are exempt; its response must end the connection */
  exemptRequest?(received: Buffer): Buffer | undefined;
}

export interface ConnectionLimitOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  /** The limit for all ports together. If absent, only each port's own limit applies. */
  readonly servedMax?: number;
}

type Serve = (socket: Socket) => void;

/**
 * Limits the connections of all listeners of a process. They hold at most `servedMax` and
 * `surplusConnectionsMax` file descriptors, because a node stops if its store cannot open a file (R8, R41).
 */
export class ConnectionLimit {
  readonly servedMax: number;
  readonly #clock: Clock;
  readonly #logger: Logger;
  /** All sockets, including surplus ones and those in a TLS handshake. */
  #open = 0;
  #served = 0;
  #rejected = 0;
  /** The function that closes each surplus connection, oldest first. */
  readonly #surplus = new Set<Cancel>();
  #warnedAtMs = Number.NEGATIVE_INFINITY;

  constructor({ clock, logger, servedMax = Number.POSITIVE_INFINITY }: ConnectionLimitOptions) {
    this.#clock = clock;
    this.#logger = logger;
    this.servedMax = servedMax;
  }

  get served(): number {
    return this.#served;
  }

  get rejected(): number {
    return this.#rejected;
  }

  /** Puts the limit in front of the connection listeners that `server` has at this time. */
  apply(server: Server, protocol: SurplusProtocol): void {
    const port = { open: 0, served: 0 };
    // All sockets share these listeners, because a closure for each costs memory (R41).
    const onServedClose = (): void => {
      port.served -= 1;
      this.#served -= 1;
    };
    const onClose = (): void => {
      port.open -= 1;
      this.#open -= 1;
    };
    intercept(server, connectionEvent(server), (socket, serve) => {
      if (this.#served >= this.servedMax || port.served >= connectionsMax)
        return this.#holdSurplus(socket, protocol, serve);
      port.served += 1;
      this.#served += 1;
      serve(socket.on("close", onServedClose));
    });
    // This check runs first, before any TLS handshake.
    intercept(server, "connection", (socket, serve) => {
      const excess = Math.max(this.#open - this.servedMax, port.open - connectionsMax);
      if (excess >= surplusConnectionsMax && !this.#closeOldestSurplus()) {
        this.#countRejection();
        socket.destroy();
        return;
      }
      port.open += 1;
      this.#open += 1;
      serve(socket.on("close", onClose));
    });
  }

  /**
   * Responds to the first bytes of a connection, and discards further ones. Closing the socket at once would
   * reset the connection, and the client would not learn that its request was not applied.
   */
  #holdSurplus(socket: Socket, protocol: SurplusProtocol, serve: Serve): void {
    const reject = (): void => {
      this.#countRejection();
      socket.end(protocol.rejection());
    };
    const close = (): void => {
      if (!this.#surplus.delete(close)) return;
      cancelTimer();
      if (socket.bytesRead === 0) reject();
      socket.destroy();
    };
    const cancelTimer = this.#clock.after(surplusMs, close);
    this.#surplus.add(close);
    socket.on("error", close).on("close", close);
    socket.once("data", (received: Buffer) => {
      const request = protocol.exemptRequest?.(received);
      if (request === undefined) return reject();
      serve(socket);
      socket.unshift(request);
    });
  }

  /** @returns false if there is none, because the open sockets are in their TLS handshakes */
  #closeOldestSurplus(): boolean {
    const [close] = this.#surplus;
    close?.();
    return close !== undefined;
  }

  #countRejection(): void {
    this.#rejected += 1;
    const nowMs = this.#clock.nowMs();
    if (nowMs - this.#warnedAtMs < warningIntervalMs) return;
    this.#warnedAtMs = nowMs;
    this.#logger.warn(
      {
        connections: this.#served,
        limit: this.servedMax,
        portLimit: connectionsMax,
        rejected: this.#rejected,
      },
      "too many connections; new ones are rejected",
    );
  }
}

/** Replaces the listeners of `event` with `decide`, which can pass a socket on to them. */
function intercept(server: Server, event: string, decide: (socket: Socket, serve: Serve) => void): void {
  const listeners = server.listeners(event);
  const serve: Serve = (socket) => {
    for (const listener of listeners) listener.call(server, socket);
  };
  server.removeAllListeners(event).on(event, (socket: Socket) => decide(socket, serve));
}
