/**
 * The HTTP, Consul and Redis listeners of a node or router.
 * @module
 */
import { fileURLToPath } from "node:url";
import type { ApiType, Settings } from "#proto";
import { ConsulService, legacyService, RedisServer, ScriptThread } from "#router/compat";
import {
  type ConnectionLimit,
  type HttpLimits,
  HttpServer,
  type HttpServerOptions,
  type MetricValues,
} from "#router/http";
import { cryptoRandom } from "#runtime";
import type { ServerSelector } from "#transport";
import { healthValues } from "../assembly/health.ts";
import { localView } from "../assembly/local-view.ts";
import { addressText, type HostPort } from "../config/address.ts";
import type { ServerOptions } from "../config/options.ts";
import { packageVersion } from "../config/version.ts";
import type { AssembledNode, AssembledRouter } from "../mod.ts";
import { expiryValues } from "./certificate-expiry.ts";
import { watchCredentials } from "./credential-watch.ts";
import { type Credentials, reloadCredentials } from "./credentials.ts";
import { connectionValues, nodeValues, tokenValues, transportValues } from "./metrics.ts";
import { monitorWithSlowLog } from "./monitor.ts";
import { auditTokenReload } from "./token-changes.ts";

/** The build writes the dashboard to dist/web/. */
const dashboardFolder = fileURLToPath(new URL("../../web", import.meta.url));
/** The build writes the thread of scripts, and its engine, to dist/lua/. */
const luaFolder = fileURLToPath(new URL("../../lua", import.meta.url));

export type Backend = {
  readonly selector?: ServerSelector;
  readonly natsDenial?: () => string | undefined;
  readonly isCutOff?: () => boolean;
} & (
  | {
      readonly kind: "node";
      readonly name: string;
      readonly node: AssembledNode;
      readonly memoryBytes: number;
    }
  | { readonly kind: "router"; readonly name: string; readonly router: AssembledRouter }
);

export interface Listeners {
  readonly url: string;
  /** The number of data requests that have been completed over HTTP. */
  readonly servedRequests: () => number;
  /** Reloads tokens and certificates. */
  reload(): Promise<void>;
  /** Rejects new requests, and gives those in flight a short time to finish. */
  close(): Promise<void>;
}

/** @throws Error if an address cannot be bound */
export async function startListeners(
  options: ServerOptions,
  credentials: Credentials,
  backend: Backend,
  connections: ConnectionLimit,
): Promise<Listeners> {
  const { http, consulHttp, consulDatacenter: datacenter, logger, corsOrigins, hosts } = options;
  const assembled = backend.kind === "node" ? backend.node : backend.router;
  const { router, services, clock } = assembled;
  const ownView = () => ownViewOf(backend);
  const monitored = { name: backend.name, service: assembled, clock, localView: ownView };
  const { monitor, slowLog } = monitorWithSlowLog(monitored, options, credentials.tls !== undefined);
  backend.selector?.expectNodes(() => assembled.routes.nodes.length);
  let current = credentials;
  services.tokens.start();
  const settings: HttpServerOptions = {
    clock,
    name: backend.name,
    version: packageVersion(),
    router,
    services,
    cache: assembled.routes,
    logger,
    random: cryptoRandom(),
    slowLog,
    connections,
    limits: () => limitsOf(assembled.settings),
    readiness: () => readinessOf(backend),
    localView: ownView,
    collect: () => [
      transportValues(assembled, backend.selector),
      connectionValues(connections),
      tokenValues(assembled),
      { kvorum_system_clock_error_seconds: clock.systemAheadMs / 1000 },
      expiryValues(current.tls, options.natsAccess, clock.system.wallMicros() / 1000),
      ...ownValues(backend),
    ],
    dashboard: { folder: dashboardFolder, monitor },
    corsOrigins,
    hosts,
    compatService: legacyService({ isStrict: options.hasStrictForms }),
    storedTokens: services.tokens.table,
    ...credentials,
  };
  const server = new HttpServer(settings);
  const { port } = await server.listen(http.host, http.port);
  let redis: RedisServer | undefined;
  try {
    await listenAt("consul-http", consulHttp, (address) =>
      server.listenFor((shared) => new ConsulService(shared, { datacenter }), address.host, address.port),
    );
    if (options.redis !== undefined) {
      const scriptRunner = options.rejectsScripts === true ? undefined : new ScriptThread(luaFolder, logger);
      redis = new RedisServer({ ...settings, unread: server.unread, scriptRunner });
    }
    await listenAt("redis", options.redis, (address) => redis?.listen(address.host, address.port));
  } catch (error) {
    await server.close();
    throw error;
  }
  const stopSampling = monitor.start(() => server.dataLatencies);
  const replace = (changed: Credentials): void => {
    for (const one of [server, redis]) {
      if (changed.tls !== undefined) one?.replaceTls(changed.tls);
      if (changed.tokens !== undefined) one?.replaceTokens(changed.tokens);
    }
    if (changed.tokens !== undefined) auditTokenReload(services.audit, current.tokens ?? [], changed.tokens);
    current = { ...current, ...changed };
  };
  const stopWatching =
    options.watchesCredentials === true
      ? watchCredentials({ files: options, clock: clock.system, logger, current: () => current, replace })
      : undefined;
  return {
    url: `${credentials.tls === undefined ? "http" : "https"}://${addressText({ host: http.host, port })}`,
    servedRequests: () => server.dataLatencies.reduce((sum, count) => sum + count, 0),
    reload: () => reloadCredentials(options, replace),
    close: async () => {
      stopSampling();
      stopWatching?.();
      await Promise.all([server.close(), redis?.close()]);
      await new Promise<void>((resolve) => services.audit.flush(resolve));
    },
  };
}

function ownViewOf(backend: Backend): ApiType<"LocalView"> | undefined {
  if (backend.kind !== "node") return undefined;
  const view = localView(backend.node, backend.name, backend.node.clock);
  const denial = backend.natsDenial?.();
  return denial === undefined ? view : { ...view, nats_denial: denial };
}

function readinessOf(backend: Backend): ReturnType<HttpServerOptions["readiness"]> {
  const assembled = backend.kind === "node" ? backend.node : backend.router;
  const reasons = assembled.notReadyReasons().concat(backend.selector?.notReadyReasons() ?? []);
  const denial = backend.natsDenial?.();
  // The only node of a cluster needs no NATS. Any other denial is named beside the other reasons.
  const isAlone = backend.kind === "node" && assembled.routes.nodes.length === 1;
  const isCutOff = backend.isCutOff?.() === true && !isAlone;
  if (denial !== undefined && (isCutOff || reasons.length > 0)) reasons.push(denial);
  return { ready: reasons.length === 0, reasons };
}

function limitsOf(settings: Settings): HttpLimits {
  return { maxValueBytes: settings.max_value_bytes, maxInflightBytes: settings.max_inflight_bytes };
}

function ownValues(backend: Backend): MetricValues[] {
  if (backend.kind !== "node") return [];
  const { node, memoryBytes } = backend;
  return [nodeValues(node, memoryBytes), healthValues(node, readinessOf(backend).ready)];
}

/**
 * Starts an optional listener.
 * @throws Error that names the flag
 */
async function listenAt(
  flag: string,
  address: HostPort | undefined,
  listen: (address: HostPort) => Promise<unknown> | undefined,
): Promise<void> {
  if (address === undefined) return;
  try {
    await listen(address);
  } catch (error) {
    const why = error instanceof Error ? error.message : String(error);
    throw new Error(`--${flag} ${addressText(address)} cannot be used: ${why}`);
  }
}
