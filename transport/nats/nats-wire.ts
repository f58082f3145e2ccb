import { setTimeout as delay } from "node:timers/promises";
import {
  type ConnectionOptions,
  connect,
  errors,
  type NatsConnection,
  type Server,
  type Subscription,
} from "@nats-io/transport-node";
import { type Logger, realClock, reportException } from "#runtime";
import { type Denial, deniedRetryMs, type ServerWire, type WireHandler } from "../wire.ts";
import { accessOptions, type NatsAccess, secretHint } from "./access.ts";

export interface NatsOptions extends NatsAccess {
  /** `nats://host:port` or `tls://…` URLs of one NATS cluster. Servers that it advertises are not used. */
  readonly servers: readonly string[];
  /** Shown in the server's monitoring. */
  readonly name: string;
  readonly logger: Logger;
  /** How long to retry the first connect. By default it is retried without limit. */
  readonly timeoutMs?: number;
  /** Called for each publish or subscription that the server's permissions deny. */
  readonly onDenied?: (denial: Denial) => void;
}

const dialTimeoutMs = 2_000;
const retryEveryMs = 100;
const closeFlushMs = 500;
/** Minimum interval between error log lines. Every denied publish raises an error. */
const errorLogEveryMs = 1_000;
/** A smaller `max_payload` would fragment packets excessively. */
const maxPayloadBytesMin = 16 * 1024;

/** Opens connections that share their last usable credentials. Each reconnects to any of the servers. */
export class NatsDialer {
  readonly #options: NatsOptions;
  readonly #client: ConnectionOptions;

  /** @throws Error if a file of the credentials is unreadable or invalid */
  constructor(options: NatsOptions) {
    this.#options = options;
    this.#client = connectionOptions(options);
  }

  /**
   * Opens a new connection, to `preferred` if that responds. The first connect is retried until it succeeds,
   * times out or fails permanently. After that, the client reconnects without limit.
   * @throws Error with a one-line reason
   */
  async connect(preferred?: string): Promise<ServerWire> {
    const wire = preferred === undefined ? undefined : await this.tryServer(preferred);
    return wire ?? (await connectToAny(this.#client, this.#options));
  }

  /** Makes one attempt. Returns undefined if it fails. */
  async tryServer(server: string): Promise<ServerWire | undefined> {
    try {
      return await wireOf(await connect({ ...this.#client, servers: [server] }), this.#options);
    } catch (error) {
      this.#options.logger.debug({ err: error, server }, "a NATS server is not reachable");
      return undefined;
    }
  }
}

async function connectToAny(client: ConnectionOptions, options: NatsOptions): Promise<ServerWire> {
  const { servers, logger } = options;
  const deadlineMs = performance.now() + (options.timeoutMs ?? Number.POSITIVE_INFINITY);
  for (let tries = 1; ; tries++) {
    try {
      return await wireOf(await connect(client), options);
    } catch (error) {
      const permanent = permanentFailureOf(error, options);
      const isExpired = performance.now() + retryEveryMs >= deadlineMs;
      const reason = permanent ?? transientFailureOf(error, options);
      if (permanent !== undefined || isExpired)
        throw new Error(`no connection to NATS at ${servers.join(", ")}: ${reason}`, { cause: error });
      if (tries === 1) logger.warn({ err: error, servers, reason }, "NATS is not reachable yet; retrying");
    }
    await delay(retryEveryMs);
  }
}

function transientFailureOf(error: unknown, { tls }: NatsAccess): string {
  const message = error instanceof Error ? error.message : String(error);
  // The client has no error for a connection that ends before the server's greeting.
  const lacksGreeting = error instanceof errors.TimeoutError || message.includes("undefined error");
  if (!lacksGreeting || tls?.isHandshakeFirst === true) return message;
  return "no greeting from the server (timeout); if it has handshake_first, pass --nats-tls-first";
}

/** Describes an error that a retry cannot fix. Returns undefined for a transient error. */
function permanentFailureOf(error: unknown, { login, tls }: NatsAccess): string | undefined {
  if (!(error instanceof Error)) return undefined;
  if (error instanceof UnusableServerError) return error.message;
  // An authentication timeout is also an `AuthorizationError`, but on a busy machine it is transient.
  // The NATS protocol has no error codes: its `-ERR` texts are the only way to distinguish the two.
  if (error instanceof errors.AuthorizationError && /violation/i.test(error.message)) {
    return login === undefined
      ? "the server requires authentication"
      : `the server rejected the ${login.by}${secretHint(login)}`;
  }
  const { message, cause = error } = error;
  const code = typeof cause === "object" && cause !== null && "code" in cause ? cause.code : "";
  if (tls?.isHandshakeFirst === true && code === "ERR_SSL_WRONG_VERSION_NUMBER")
    return "the server does not start with TLS: omit --nats-tls-first, or give it handshake_first";
  const isPermanent = /CERT|^UNABLE_TO|^ERR_(?:TLS|SSL|OSSL)|support 'tls'/.test(`${code} ${message}`);
  return isPermanent ? `TLS: ${message}` : undefined;
}

class UnusableServerError extends Error {}

async function wireOf(connection: NatsConnection, options: NatsOptions): Promise<ServerWire> {
  // Restore the servers that the client removed because they did not respond to the first connect.
  connection.setServers([...options.servers]);
  // An account's limit follows the handshake, in a second INFO. A later loss of the connection is no error.
  await connection.flush().catch(() => undefined);
  const maxPayloadBytes = connection.info?.max_payload ?? 0;
  const problem =
    maxPayloadBytes < maxPayloadBytesMin
      ? `the NATS server's max_payload is ${maxPayloadBytes}; at least ${maxPayloadBytesMin} is required`
      : options.listenerProblem?.(connection.info?.host ?? "");
  if (problem === undefined) return new NatsWire(connection, options, maxPayloadBytes);
  await connection.close();
  throw new UnusableServerError(problem);
}

/**
 * Options for fast failure detection and reconnects; the client's defaults take seconds to minutes.
 * Authorization errors do not stop the reconnects, because a server that starts with an outdated
 * configuration would otherwise cut a node off permanently.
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
    // With servers that advertise each other, the client would cycle forever and never report a failed first
    // connect.
    ignoreClusterUpdates: true,
    // By default the client would first retry the server that it has just lost.
    reconnectToServer: leastRecentlyTried,
    pingInterval: 1_000,
    maxPingOut: 2,
    ...accessOptions(options, options.servers, realClock()),
  };
}

function leastRecentlyTried(servers: readonly Server[]): Server | null {
  return servers.reduce<Server | null>(
    (least, server) => (least === null || server.lastConnect < least.lastConnect ? server : least),
    null,
  );
}

/** The handlers of one subject. The list is replaced, not changed, because a handler may unsubscribe. */
interface SharedSubscription {
  subscription: Subscription;
  handlers: readonly WireHandler[];
}

/** One NATS connection as a `Wire`. */
class NatsWire implements ServerWire {
  #connected = true;
  #epoch = 1;
  readonly #maxPayloadBytes: number;
  readonly #connection: NatsConnection;
  readonly #logger: Logger;
  readonly #onDenied: (denial: Denial) => void;
  #nextErrorLogMs = Number.NEGATIVE_INFINITY;
  readonly #subscriptions = new Map<string, SharedSubscription>();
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
    // After a reconnect, the client has the server's limit until the lower one of the account arrives.
    return Math.min(this.#maxPayloadBytes, this.#connection.info?.max_payload ?? this.#maxPayloadBytes);
  }

  get server(): string {
    const current = this.#connection.getServer();
    return this.#connection.getServers().find(({ listen }) => listen === current)?.src ?? current;
  }

  get serverName(): string {
    return this.#connection.info?.server_name ?? "";
  }

  get serverVersion(): string {
    return this.#connection.info?.version ?? "";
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

  /**
   * Several components of a node read its inbox, and they share one subscription. The server would otherwise
   * send each message once for each of them (R28), but "no responders" to only one (R21).
   */
  subscribe(subject: string, handler: WireHandler): () => void {
    const shared = this.#subscriptions.get(subject) ?? this.#open(subject);
    shared.handlers = [...shared.handlers, handler];
    return () => {
      shared.handlers = shared.handlers.filter((other) => other !== handler);
      if (shared.handlers.length > 0) return;
      shared.subscription.unsubscribe();
      if (this.#subscriptions.get(subject) === shared) this.#subscriptions.delete(subject);
    };
  }

  #open(subject: string): SharedSubscription {
    const subscribe = (): Subscription =>
      this.#connection.subscribe(subject, {
        callback: (error, message) => {
          // The client closes a subscription that the server has denied. `#onError` reports that.
          if (error !== null) return void setTimeout(retry, deniedRetryMs).unref();
          const { data, headers } = message;
          for (const handler of shared.handlers)
            this.#deliver(handler, message.subject, data, headers?.code === 503);
        },
      });
    const retry = (): void => {
      if (this.#subscriptions.get(subject) === shared && !this.#connection.isClosed())
        shared.subscription = subscribe();
    };
    const shared: SharedSubscription = { subscription: subscribe(), handlers: [] };
    this.#subscriptions.set(subject, shared);
    return shared;
  }

  /** An escaping exception would silently stop the client's reader until its ping timer fires. */
  #deliver(handler: WireHandler, subject: string, data: Uint8Array, noResponders: boolean): void {
    try {
      handler(subject, data, noResponders);
    } catch (thrown) {
      reportException(this.#logger, "transport", { err: thrown, subject }, "a wire handler threw");
    }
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
      // An unresponsive server must not delay shutdown.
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
      else if (status.type === "error") this.#onError(status.error);
    }
  }

  #onError(error: Error): void {
    if (error instanceof errors.PermissionViolationError)
      this.#onDenied({ operation: error.operation, subject: error.subject, server: this.server });
    const nowMs = performance.now();
    if (nowMs < this.#nextErrorLogMs) return;
    this.#nextErrorLogMs = nowMs + errorLogEveryMs;
    this.#logger.warn({ err: error }, "NATS reported an error");
  }

  #setConnected(connected: boolean): void {
    if (connected === this.#connected || (connected && this.#connection.isClosed())) return;
    this.#connected = connected;
    if (connected) this.#epoch++;
    for (const handler of [...this.#statusHandlers]) {
      try {
        handler(connected);
      } catch (error) {
        reportException(this.#logger, "transport", { err: error }, "a wire status handler threw");
      }
    }
  }
}
