import { type AddressInfo, createServer, type Server, type Socket } from "node:net";
import { createServer as createSecureServer } from "node:tls";
import {
  backlog,
  connectionsMax,
  renewIdentity,
  secureOptions,
  type TlsIdentity,
  type TokenRule,
} from "#router/http";
import type { Clock, Logger, Random } from "#runtime";
import type { Door } from "./client-state.ts";
import { Connection } from "./connection.ts";
import { Cursors } from "./cursors.ts";
import { type DatabaseRouter, Databases } from "./databases.ts";
import type { SessionOptions } from "./session.ts";

/** What is under way when the server closes has this long, ms. */
const closeMs = 2_000;

export interface RedisServerOptions {
  readonly router: DatabaseRouter;
  readonly random: Random;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Of Kvorum. */
  readonly version: string;
  /** Absent: no tokens are asked for. */
  readonly tokens?: readonly TokenRule[];
  /** Absent: what is said can be read and changed on the way. */
  readonly tls?: TlsIdentity;
  /** Asked again and again: these settings change while the server runs. */
  readonly limits: SessionOptions["limits"];
  /** Asked for each `WATCH`. */
  readonly clusterVersion: () => number;
  /** What is held for clients of all kinds, together. */
  readonly unread: SessionOptions["unread"];
}

/** A listener that speaks Redis' protocol: databases are keyspaces, and every command goes to the shards of its keys. */
export class RedisServer {
  readonly #door: Door;
  readonly #server: Server;
  readonly #connections = new Set<Connection>();
  /** Those besides that have not spoken TLS yet. */
  readonly #sockets = new Set<Socket>();
  readonly #clock: Clock;
  readonly #logger: Logger;

  /** @throws Error when certificate and key are none, or no pair */
  constructor(options: RedisServerOptions) {
    const { router, random, clock, logger, version, clusterVersion, tokens, tls, limits, unread } = options;
    this.#clock = clock;
    this.#logger = logger;
    this.#door = { rules: tokens };
    const shared: SessionOptions = {
      router,
      random,
      clock,
      version,
      clusterVersion,
      door: this.#door,
      limits,
      databases: new Databases(router),
      cursors: new Cursors(random),
      unread,
    };
    let last = 0;
    const serve = (socket: Socket): void => {
      last += 1;
      const connection = new Connection(socket, last, shared);
      this.#connections.add(connection);
      socket.once("close", () => this.#connections.delete(connection));
    };
    const halfOpen = { allowHalfOpen: true };
    this.#server =
      tls === undefined
        ? createServer(halfOpen, serve)
        : createSecureServer({ ...halfOpen, ...secureOptions(tls) }, serve).on(
            "tlsClientError",
            (_, socket) => socket.destroy(),
          );
    this.#server.on("connection", (socket: Socket) => {
      this.#sockets.add(socket);
      socket.once("close", () => this.#sockets.delete(socket));
    });
    this.#server.maxConnections = connectionsMax;
  }

  /** @throws Error when the address cannot be listened on */
  async listen(host: string, port: number): Promise<AddressInfo> {
    const server = this.#server;
    await new Promise<void>((resolve, reject) => {
      server.once("error", reject);
      server.listen({ host, port, backlog }, resolve);
    });
    server.on("error", (err) => this.#logger.error({ err }, "the Redis listener failed"));
    return server.address() as AddressInfo;
  }

  /** Whoever came in with one that is gone must give another. */
  replaceTokens(tokens: readonly TokenRule[]): void {
    this.#door.rules = tokens;
  }

  /** For connections that come from now on. @throws Error when certificate and key are none, or no pair */
  replaceTls(tls: TlsIdentity): void {
    renewIdentity(this.#server, tls);
  }

  /** What is under way is answered first, for a moment. */
  async close(): Promise<void> {
    const closed = new Promise((resolve) => this.#server.close(resolve));
    for (const connection of this.#connections) connection.end();
    const cancel = this.#clock.after(closeMs, () => {
      for (const socket of this.#sockets) socket.destroy();
    });
    await closed;
    cancel();
  }
}
