import { type AddressInfo, createServer, type Server, type Socket } from "node:net";
import { createServer as createSecureServer } from "node:tls";
import {
  Authenticator,
  backlog,
  ConnectionLimit,
  renewIdentity,
  secureOptions,
  type TlsIdentity,
  type TokenRule,
  type TokenSources,
} from "#router/http";
import type { Cancel, Clock, Logger } from "#runtime";
import { Connection } from "./connection.ts";
import type { ConnectionOptions } from "./connection-state.ts";
import { Cursors } from "./cursors.ts";
import { Databases } from "./databases.ts";
import { LargeCommands } from "./large-commands.ts";
import type { ScriptRunner } from "./scripts/batch.ts";
import { Scripts } from "./scripts/scripts.ts";

/** Grace period for commands in flight when the server closes. */
const closeGraceMs = 2_000;
/** Clients recognize this error by its text. */
const tooManyClients = "-ERR max number of clients reached\r\n";

export interface RedisServerOptions
  extends TokenSources,
    Omit<ConnectionOptions, "tokens" | "databases" | "largeCommands" | "cursors" | "scripts"> {
  readonly logger: Logger;
  /** If absent, connections are not encrypted. */
  readonly tls?: TlsIdentity;
  /** The connection limit that all listeners share. If absent, only each port's own limit applies. */
  readonly connections?: ConnectionLimit;
  /** Absent if scripts are turned off. The server closes it. */
  readonly scriptRunner?: ScriptRunner | undefined;
}

/** A listener for the Redis protocol. Databases map to keyspaces, and commands go to their keys' shards. */
export class RedisServer {
  readonly #tokens: Authenticator;
  readonly #stopFollowingTokens: Cancel;
  readonly #server: Server;
  readonly #connections = new Map<Socket, Connection>();
  /** All sockets, including those that have not completed the TLS handshake. */
  readonly #sockets = new Set<Socket>();
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #scriptRunner: ScriptRunner | undefined;

  /** @throws Error if the certificate or key is invalid, or they do not match */
  constructor(options: RedisServerOptions) {
    const { router, services, random, clock, logger, tls } = options;
    this.#clock = clock;
    this.#logger = logger;
    this.#tokens = new Authenticator(options);
    this.#stopFollowingTokens = this.#tokens.onChange(() => {
      for (const connection of this.#connections.values()) connection.checkToken();
    });
    const runner = options.scriptRunner;
    this.#scriptRunner = runner;
    const databases = new Databases(router, services);
    const { reservations, cachePeers } = services;
    const shared: ConnectionOptions = {
      ...options,
      tokens: this.#tokens,
      databases,
      largeCommands: new LargeCommands(router, clock, options.unread),
      scripts: runner && new Scripts({ ...options, runner, databases, reservations, cachePeers }),
      cursors: new Cursors(random, cachePeers),
    };
    const connections = this.#connections;
    const sockets = this.#sockets;
    // One listener for all sockets: `once` with a closure costs several hundred bytes per connection (R41).
    function forget(this: Socket): void {
      connections.delete(this);
      sockets.delete(this);
    }
    let last = 0;
    const serve = (socket: Socket): void => {
      last += 1;
      connections.set(socket, new Connection(socket, last, shared));
      // A TLS socket wraps the accepted one and needs its own listener.
      if (!sockets.has(socket)) socket.on("close", forget);
    };
    const halfOpen = { allowHalfOpen: true };
    this.#server =
      tls === undefined
        ? createServer(halfOpen, serve)
        : createSecureServer({ ...halfOpen, ...secureOptions(tls) }, serve).on(
            "tlsClientError",
            (_, socket) => socket.destroy(),
          );
    this.#server.prependListener("connection", (socket: Socket) => {
      sockets.add(socket);
      socket.on("close", forget);
    });
    const limit = options.connections ?? new ConnectionLimit({ clock, logger });
    limit.apply(this.#server, { rejection: () => tooManyClients });
  }

  /** @throws Error if the address cannot be bound */
  async listen(host: string, port: number): Promise<AddressInfo> {
    const server = this.#server;
    await new Promise<void>((resolve, reject) => {
      server.once("error", reject);
      server.listen({ host, port, backlog }, resolve);
    });
    server.on("error", (err) => this.#logger.error({ err }, "the Redis listener failed"));
    return server.address() as AddressInfo;
  }

  /** Replaces the file tokens. A client whose token was removed must authenticate again. */
  replaceTokens(tokens: readonly TokenRule[]): void {
    this.#tokens.replaceFileTokens(tokens);
  }

  /**
   * Replaces the certificate for new connections.
   * @throws Error if it and its key are no valid pair
   */
  replaceTls(tls: TlsIdentity): void {
    renewIdentity(this.#server, tls);
  }

  /** Stops listening, and closes each connection after its pending replies or the grace period. */
  async close(): Promise<void> {
    const closed = new Promise((resolve) => this.#server.close(resolve));
    for (const connection of this.#connections.values()) connection.end();
    const cancel = this.#clock.after(closeGraceMs, () => {
      for (const socket of this.#sockets) socket.destroy();
    });
    await closed;
    cancel();
    this.#stopFollowingTokens();
    await this.#scriptRunner?.close();
  }
}
