import type { Server } from "node:http";
import type { Socket } from "node:net";
import { type Cancel, invariant } from "#runtime";
import { connectionEvent } from "../server/tls.ts";
import { FastConnection, type FastPathService } from "./connection.ts";
import { keepAliveMs } from "./exchange.ts";
import { type ChannelService, channelRequestIn, WatchChannel } from "./watch-channel.ts";

/** The interval at which connections are checked for timeouts. */
const sweepMs = 5_000;
/** A request that takes longer to arrive is handed over to node:http, which enforces the timeouts. */
const requestMs = 5_000;

/**
 * Intercepts an HTTP server's new connections and puts them on the fast path. A connection is handed over to
 * node:http at its first request that the fast path does not serve (ADR 6).
 */
export class FastPathAcceptor {
  readonly #connections = new Set<FastConnection>();
  readonly #channels = new Set<WatchChannel>();
  readonly #service: FastPathService & ChannelService;
  #cancelSweep: Cancel = () => {};

  constructor(server: Server, service: FastPathService & ChannelService) {
    this.#service = service;
    const event = connectionEvent(server);
    const [accept, ...others] = server.listeners(event) as ((socket: Socket) => void)[];
    invariant(accept !== undefined && others.length === 0, "node:http must be the only connection listener");
    server.removeAllListeners(event);
    server.on(event, (socket: Socket) => this.#take(socket, (taken) => accept.call(server, taken)));
    server.once("listening", () => {
      this.#scheduleSweep();
      server.once("close", () => this.#cancelSweep());
    });
  }

  /** Closes the watch channels. Call it after their watches were ended. */
  drain(): void {
    for (const channel of this.#channels) channel.end();
  }

  /** Closes idle connections. Call it once the server is shutting down. */
  close(): void {
    for (const connection of this.#connections) if (connection.isIdle) connection.destroy();
  }

  /** Destroys all remaining connections. */
  closeAll(): void {
    for (const connection of this.#connections) connection.destroy();
    for (const channel of this.#channels) channel.destroy();
  }

  #take(socket: Socket, accept: (socket: Socket) => void): void {
    const connection = new FastConnection(socket, this.#service, (rest) => {
      this.#connections.delete(connection);
      if (this.#upgrade(socket, rest)) return;
      accept(socket);
      if (socket.readableEnded) {
        // `unshift` is not allowed after the end of a stream, and node:http has missed the `end` event.
        socket.emit("data", rest);
        socket.emit("end");
        return;
      }
      socket.unshift(rest);
      socket.resume();
    });
    this.#connections.add(connection);
    socket.once("close", () => this.#connections.delete(connection));
  }

  /**
   * node:http is not involved, because a listener for its `upgrade` event would take every request with an
   * `Upgrade` header away from fastify.
   * @returns whether the connection has become a watch channel
   */
  #upgrade(socket: Socket, rest: Buffer): boolean {
    const fields = channelRequestIn(rest, socket, this.#service);
    if (fields === undefined) return false;
    const channel = new WatchChannel(socket, fields, this.#service);
    this.#channels.add(channel);
    socket.once("close", () => this.#channels.delete(channel));
    return true;
  }

  #scheduleSweep(): void {
    this.#cancelSweep = this.#service.shared.clock.after(sweepMs, () => {
      this.#scheduleSweep();
      this.#sweep();
    });
  }

  #sweep(): void {
    for (const connection of this.#connections) connection.sweep(keepAliveMs / sweepMs, requestMs / sweepMs);
  }
}
