/** The HTTP listener of a node or a stateless router, made from what it fronts. @module */
import { ConsulService, earlierForms, RedisServer } from "#router/compat";
import { HttpServer, type HttpServerOptions } from "#router/http";
import { cryptoRandom, realClock } from "#runtime";
import { localView } from "../assembly/local-view.ts";
import { addressText, type HostPort } from "../config/address.ts";
import type { ServerOptions } from "../config/options.ts";
import { packageVersion } from "../config/version.ts";
import type { AssembledNode, AssembledRouter } from "../mod.ts";
import { type HttpAccess, readAccess } from "./credentials.ts";
import { nodeValues, transportValues } from "./metrics.ts";

export type Behind =
  | { readonly kind: "node"; readonly name: string; readonly node: AssembledNode }
  | { readonly kind: "router"; readonly name: string; readonly router: AssembledRouter };

export interface Front {
  readonly url: string;
  /** Of `RunningServer`. */
  reload(): Promise<void>;
  /** From now on requests are refused as shutting down; those under way go on, for a moment. */
  close(): Promise<void>;
}

/** @throws Error when an address cannot be listened on */
export async function serveHttp(options: ServerOptions, access: HttpAccess, behind: Behind): Promise<Front> {
  const { http, consulHttp, logger, corsOrigins, hosts } = options;
  const front = behind.kind === "node" ? behind.node : behind.router;
  const clock = realClock();
  const settings: HttpServerOptions = {
    clock,
    name: behind.name,
    version: packageVersion(),
    router: front.router,
    cache: front.routes,
    logger,
    random: cryptoRandom(),
    limits: () => {
      const { max_value_bytes: maxValueBytes, max_inflight_bytes: maxInflightBytes } = front.settings;
      return { maxValueBytes, maxInflightBytes };
    },
    readiness: () => {
      const reasons = front.waitsFor();
      return { ready: reasons.length === 0, reasons };
    },
    localView: () => (behind.kind === "node" ? localView(behind.node, behind.name, clock) : undefined),
    collect: () => [transportValues(front), behind.kind === "node" ? nodeValues(behind.node) : {}],
    corsOrigins,
    hosts,
    forms: earlierForms({ isStrict: options.hasStrictForms }),
    ...access,
  };
  const server = new HttpServer(settings);
  const { port } = await server.listen(http.host, http.port);
  let redis: RedisServer | undefined;
  try {
    await listenAt("consul-http", consulHttp, (address) =>
      server.listenFor((shared) => new ConsulService(shared), address.host, address.port),
    );
    if (options.redis !== undefined)
      redis = new RedisServer({ ...settings, unread: server.unread, clusterVersion: front.clusterVersion });
    await listenAt("redis", options.redis, (address) => redis?.listen(address.host, address.port));
  } catch (error) {
    await server.close();
    throw error;
  }
  const scheme = access.tls === undefined ? "http" : "https";
  return {
    url: `${scheme}://${addressText({ host: http.host, port })}`,
    reload: async () => {
      const { tokens, tls } = await readAccess(options);
      for (const one of [server, redis]) {
        if (tls !== undefined) one?.replaceTls(tls);
        if (tokens !== undefined) one?.replaceTokens(tokens);
      }
    },
    close: async () => void (await Promise.all([server.close(), redis?.close()])),
  };
}

/** Where somebody else's clients are served, if anywhere. @throws Error that names the flag */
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
