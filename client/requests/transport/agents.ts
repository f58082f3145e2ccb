/**
 * The client's own connections in Node (ADR 139). All clients with the same address and TLS options share
 * them, so a client holds nothing that must be closed. Node's modules are loaded without an import: a bundle
 * then needs no `require`, and a program without TLS never loads it.
 * @module
 */
import type { Agent, ClientRequestArgs } from "node:http";
import type { AgentOptions } from "node:https";
import type { Duplex } from "node:stream";
import type { SecureContextOptions } from "node:tls";
import type { TlsOptions } from "../../base/tls.ts";

/** An idle connection is closed after this time, which is below the usual limits of load balancers. */
const idleMs = 30_000;

export interface DialOptions extends ClientRequestArgs {
  /**
   * Receives the socket of a new connection at once. Through a proxy's tunnel, the request itself gets a
   * socket only after the TLS handshake, and so cannot close one that hangs before.
   */
  readonly onDial?: (socket: Duplex) => void;
}

interface Pool {
  readonly agent: Agent;
  readonly proxyEnv: AgentOptions["proxyEnv"];
}

/** The pools of all clients, by `Agents.keyOf`. */
const pools = new Map<string, Pool>();

export function moduleOf(url: string): typeof import("node:http") | typeof import("node:https") {
  return url.startsWith("https:") ? process.getBuiltinModule("https") : process.getBuiltinModule("http");
}

/** Provides the agents for one set of TLS options. */
export class Agents {
  /** The digest of the TLS options. */
  readonly #id: string = "";
  readonly #tls: AgentOptions = {};

  /** @throws Error of OpenSSL if the options are unusable */
  constructor(tls: TlsOptions = {}) {
    if (Object.keys(tls).length === 0) return;
    const { servername, rejectUnauthorized } = tls;
    // An agent would encode the certificates for each request, and parse them for each connection.
    const secureContext = process.getBuiltinModule("tls").createSecureContext(tls as SecureContextOptions);
    this.#tls = {
      secureContext,
      ...(servername !== undefined && { servername }),
      ...(rejectUnauthorized !== undefined && { rejectUnauthorized }),
    };
    this.#id = process.getBuiltinModule("crypto").hash("sha256", JSON.stringify(tls));
  }

  /** Requests with the same key may share a connection. The key ends with a slash. */
  keyOf(url: string): string {
    const pathAt = url.indexOf("/", "https://".length);
    return `${this.#id} ${pathAt < 0 ? url : url.slice(0, pathAt)}/`;
  }

  /** Returns the agent that keeps connections to the origin of `url` open. */
  pooled(url: string): Agent {
    const key = this.keyOf(url);
    const proxyEnv = proxyEnvOf(url);
    const pool = pools.get(key);
    if (pool !== undefined && pool.proxyEnv === proxyEnv) return pool.agent;
    forgetEmptyPools();
    const agent = newAgent(url, { ...this.#tls, proxyEnv, keepAlive: true, timeout: idleMs });
    pools.set(key, { agent, proxyEnv });
    return agent;
  }

  /** Returns an agent that opens a connection for one request. */
  single(url: string): Agent {
    return newAgent(url, { ...this.#tls, proxyEnv: proxyEnvOf(url) });
  }

  /** Makes the next requests to the origin of `url` take new connections. */
  closeIdle(url: string): void {
    const idle = pools.get(this.keyOf(url))?.agent.freeSockets ?? {};
    for (const socket of Object.values(idle).flat()) socket?.destroy();
  }
}

/**
 * The variables of the proxy that Node is set to use. `--use-env-proxy`, `NODE_USE_ENV_PROXY` and
 * `http.setGlobalProxyFromEnv` all leave them in the options of the global agent.
 */
export function proxyEnvOf(url: string): AgentOptions["proxyEnv"] {
  const { globalAgent } = moduleOf(url);
  return (globalAgent as { options?: AgentOptions }).options?.proxyEnv;
}

function newAgent(url: string, options: AgentOptions): Agent {
  const agent = new (moduleOf(url).Agent)(options);
  const dial = agent.createConnection.bind(agent);
  agent.createConnection = (request: DialOptions, onCreated) => {
    const socket = dial(request, onCreated);
    if (socket) request.onDial?.(socket);
    return socket;
  };
  return agent;
}

/** Addresses and certificates change over the life of a process. */
function forgetEmptyPools(): void {
  for (const [key, { agent }] of pools) {
    const sockets = [...Object.values(agent.sockets), ...Object.values(agent.freeSockets)].flat();
    if (sockets.length === 0) pools.delete(key);
  }
}
