import type { Server } from "node:http";
import type { Socket } from "node:net";
import { type Cancel, invariant } from "#runtime";
import { connectionEvent } from "../server/tls.ts";
import { DirectConnection, type DirectService } from "./connection.ts";
import { keepAliveMs } from "./exchange.ts";

/** How often connections are looked at, ms. */
const lookMs = 5_000;
/** A request that has been coming for longer is left to node:http, which has limits for it. */
const requestMs = 5_000;

/**
 * Takes the connections of an HTTP server before node:http does, and gives it back those that want more than
 * plain requests for keys (ADR 6).
 */
export class DirectFront {
  readonly #connections = new Set<DirectConnection>();
  readonly #service: DirectService;
  #cancelLook: Cancel = () => {};

  constructor(server: Server, service: DirectService) {
    this.#service = service;
    const event = connectionEvent(server);
    const [accept, ...others] = server.listeners(event) as ((socket: Socket) => void)[];
    invariant(accept !== undefined && others.length === 0, "node:http must be the only connection listener");
    server.removeAllListeners(event);
    server.on(event, (socket: Socket) => this.#take(socket, (taken) => accept.call(server, taken)));
    server.once("listening", () => {
      this.#lookLater();
      server.once("close", () => this.#cancelLook());
    });
  }

  /** Connections without a request under way are closed. To be called once the server is closing. */
  close(): void {
    for (const connection of this.#connections) if (connection.isIdle) connection.destroy();
  }

  /** What was found out of who clients are is no longer true. */
  admitAnew(): void {
    for (const connection of this.#connections) connection.admitAnew();
  }

  /** Cuts those that are left. */
  closeAll(): void {
    for (const connection of this.#connections) connection.destroy();
  }

  #take(socket: Socket, accept: (socket: Socket) => void): void {
    const connection = new DirectConnection(socket, this.#service, (rest) => {
      this.#connections.delete(connection);
      accept(socket);
      if (socket.readableEnded) {
        // A stream takes nothing back after its end, and node:http has missed that event.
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

  #lookLater(): void {
    this.#cancelLook = this.#service.shared.clock.after(lookMs, () => {
      this.#lookLater();
      this.#look();
    });
  }

  #look(): void {
    for (const connection of this.#connections) connection.look(keepAliveMs / lookMs, requestMs / lookMs);
  }
}
