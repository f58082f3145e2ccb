import { setTimeout as delay } from "node:timers/promises";
import {
  type ConnectionOptions,
  connect,
  errors,
  type NatsConnection,
  NatsConnectionImpl,
  type Server,
} from "@nats-io/transport-node";
import type { Logger } from "#runtime";
import type { Wire, WireHandler } from "../wire.ts";
import { accessOptions, type NatsAccess, secretHint } from "./access.ts";

export interface NatsOptions extends NatsAccess {
  /** `nats://host:port` or `tls://…`; several are servers of one NATS cluster, no others of which are used. */
  readonly servers: readonly string[];
  /** Shown in the server's monitoring. */
  readonly name: string;
  readonly logger: Logger;
  /** How long the first connect is tried; default: until `signal` ends it. */
  readonly timeoutMs?: number;
  /** Gives up the first connect. */
  readonly signal?: AbortSignal;
  /** Called for each message and subscription that the servers do not allow this login. */
  readonly onDenied?: () => void;
}

const dialTimeoutMs = 2_000;
const retryEveryMs = 100;
const closeFlushMs = 500;
/** Between two lines in the log about errors: each publish that is not allowed is one, ms. */
const errorLogEveryMs = 1_000;
/** Less would cut every packet into crumbs. */
const maxPayloadBytesMin = 16 * 1024;

/**
 * Connects to NATS, once per call; every wire is a connection of its own. The first connect is retried until it
 * succeeds, is given up, or fails for a reason that stays; after that the client reconnects by itself for ever.
 * @throws Error that says why, in one line
 */
export async function connectNats(options: NatsOptions): Promise<Wire> {
  const { servers, logger, signal } = options;
  const client = connectionOptions(options);
  const giveUpMs = performance.now() + (options.timeoutMs ?? Number.POSITIVE_INFINITY);
  for (let tries = 1; ; tries++) {
    try {
      signal?.throwIfAborted();
      return wireOf(await connect(client), options);
    } catch (error) {
      const refusal = refusalOf(error, options);
      const over = signal?.aborted === true || performance.now() + retryEveryMs >= giveUpMs;
      if (refusal !== undefined || over) {
        const why = refusal ?? (error instanceof Error ? error.message : String(error));
        throw new Error(`no connection to NATS at ${servers.join(", ")}: ${why}`, { cause: error });
      }
      if (tries === 1) logger.warn({ err: error, servers }, "NATS is not reachable yet; retrying");
    }
    await delay(retryEveryMs, undefined, signal === undefined ? {} : { signal }).catch(() => undefined);
  }
}

/** Why trying again would not help; undefined: it may. */
function refusalOf(error: unknown, { login }: NatsAccess): string | undefined {
  if (!(error instanceof Error)) return undefined;
  // A timeout is one of these errors, too: a busy machine's, which may pass.
  if (error instanceof errors.AuthorizationError && /violation/i.test(error.message)) {
    return login === undefined
      ? "the server requires authentication"
      : `the server rejected the ${login.by}${secretHint(login)}`;
  }
  const { message, cause = error } = error;
  const code = typeof cause === "object" && cause !== null && "code" in cause ? cause.code : "";
  const stays = /CERT|^UNABLE_TO|^ERR_(?:TLS|SSL|OSSL)|support 'tls'/.test(`${code} ${message}`);
  return stays ? `TLS: ${message}` : undefined;
}

async function wireOf(connection: NatsConnection, options: NatsOptions): Promise<Wire> {
  // The client has forgotten those that did not answer its first connect.
  connection.setServers([...options.servers]);
  const maxPayloadBytes = connection.info?.max_payload ?? 0;
  if (maxPayloadBytes >= maxPayloadBytesMin) return new NatsWire(connection, options, maxPayloadBytes);
  await connection.close();
  throw new Error(
    `the NATS server's max_payload is ${maxPayloadBytes}; at least ${maxPayloadBytesMin} is required`,
  );
}

/**
 * Quick to notice and to come back: the client's defaults take seconds to minutes. Authorization errors do
 * not end the reconnecting, or a server that starts with an old configuration would silence a node for good.
 */
function connectionOptions(options: NatsOptions): ConnectionOptions {
  return {
    servers: [...options.servers],
    name: options.name,
    timeout: dialTimeoutMs,
    reconnectTimeWait: 50,
    reconnectJitter: 20,
    reconnectJitterTLS: 50,
    maxReconnectAttempts: -1,
    ignoreAuthErrorAbort: true,
    // Servers that name each other would be tried in turn for ever, and a first connect never told as failed.
    ignoreClusterUpdates: true,
    // By itself the client would first go back to the server that it has just lost.
    reconnectToServer: leastRecentlyTried,
    pingInterval: 1_000,
    maxPingOut: 2,
    ...accessOptions(options, options.servers),
  };
}

function leastRecentlyTried(servers: readonly Server[]): Server | null {
  return servers.reduce<Server | null>(
    (least, server) => (least === null || server.lastConnect < least.lastConnect ? server : least),
    null,
  );
}

/**
 * Cuts the connection to a server that answers no more pings. The client by itself waits until the server has taken all
 * that was sent, which one that hangs never does.
 */
function cut(connection: NatsConnection): void {
  if (!(connection instanceof NatsConnectionImpl)) return;
  void connection.protocol.transport.close(new Error("the NATS server does not respond to pings"));
}

/** One NATS connection as a `Wire`. */
class NatsWire implements Wire {
  #connected = true;
  #epoch = 1;
  #maxPayloadBytes: number;
  readonly #connection: NatsConnection;
  readonly #logger: Logger;
  readonly #onDenied: () => void;
  #nextErrorLogMs = Number.NEGATIVE_INFINITY;
  readonly #statusHandlers = new Set<(connected: boolean) => void>();

  constructor(connection: NatsConnection, { logger, onDenied }: NatsOptions, maxPayloadBytes: number) {
    this.#connection = connection;
    this.#logger = logger;
    this.#onDenied = onDenied ?? (() => {});
    this.#maxPayloadBytes = maxPayloadBytes;
    void this.#followStatus();
    void connection.closed().then((error) => {
      this.#setConnected(false);
      if (error instanceof Error) logger.error({ err: error }, "the NATS connection closed permanently");
    });
  }

  get connected(): boolean {
    return this.#connected;
  }

  get epoch(): number {
    return this.#epoch;
  }

  get maxPayloadBytes(): number {
    return this.#maxPayloadBytes;
  }

  publish(subject: string, data: Uint8Array, reply?: string): boolean {
    if (!this.#connected) return false;
    try {
      if (reply === undefined) this.#connection.publish(subject, data);
      else this.#connection.publish(subject, data, { reply });
      return true;
    } catch (error) {
      this.#logger.error({ err: error, subject, bytes: data.length }, "NATS rejected a publish");
      return false;
    }
  }

  subscribe(subject: string, handler: WireHandler): () => void {
    const subscription = this.#connection.subscribe(subject, {
      callback: (error, message) => {
        // An exception that left here would stop the client's reader, in silence, until its ping timer.
        try {
          if (error !== null) this.#logger.warn({ err: error, subject }, "a NATS subscription failed");
          else handler(message.subject, message.data, message.headers?.code === 503);
        } catch (thrown) {
          this.#logger.error({ err: thrown, subject }, "a wire handler threw");
        }
      },
    });
    return () => subscription.unsubscribe();
  }

  onStatus(handler: (connected: boolean) => void): () => void {
    this.#statusHandlers.add(handler);
    return () => {
      this.#statusHandlers.delete(handler);
    };
  }

  async close(): Promise<void> {
    const connection = this.#connection;
    if (connection.isClosed()) return;
    if (this.#connected) {
      const stop = new AbortController();
      const flushed = connection.flush().catch(() => undefined);
      // A server that does not answer must not hold up a stop.
      const late = delay(closeFlushMs, undefined, { signal: stop.signal }).catch(() => undefined);
      await Promise.race([flushed, late]);
      stop.abort();
    }
    this.#statusHandlers.clear();
    this.#connected = false;
    await connection.close();
  }

  async #followStatus(): Promise<void> {
    for await (const status of this.#connection.status()) {
      if (status.type === "disconnect") this.#setConnected(false);
      else if (status.type === "reconnect") this.#setConnected(true);
      else if (status.type === "staleConnection") cut(this.#connection);
      else if (status.type === "error") this.#onError(status.error);
    }
  }

  #onError(error: Error): void {
    if (error instanceof errors.PermissionViolationError) this.#onDenied();
    const nowMs = performance.now();
    if (nowMs < this.#nextErrorLogMs) return;
    this.#nextErrorLogMs = nowMs + errorLogEveryMs;
    this.#logger.warn({ err: error }, "NATS reported an error");
  }

  #setConnected(connected: boolean): void {
    if (connected === this.#connected || (connected && this.#connection.isClosed())) return;
    this.#connected = connected;
    if (connected) {
      this.#epoch++;
      this.#maxPayloadBytes = this.#connection.info?.max_payload ?? this.#maxPayloadBytes;
    }
    for (const handler of [...this.#statusHandlers]) {
      try {
        handler(connected);
      } catch (error) {
        this.#logger.error({ err: error }, "a wire status handler threw");
      }
    }
  }
}
