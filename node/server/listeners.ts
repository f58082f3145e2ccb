/** The HTTP listener of a node or a stateless router, made from what it fronts. @module */
import { ailments, placementGroup } from "#proto";
import { ConsulService, earlierForms, RedisServer } from "#router/compat";
import { counterSamples, gauge, HttpServer, type HttpServerOptions, type Sample } from "#router/http";
import { cryptoRandom, realClock } from "#runtime";
import { localView } from "../assembly/local-view.ts";
import { addressText, type HostPort } from "../config/address.ts";
import type { ServerOptions } from "../config/options.ts";
import { packageVersion } from "../config/version.ts";
import type { AssembledNode, AssembledRouter } from "../mod.ts";
import { type HttpAccess, readAccess } from "./credentials.ts";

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
    collect: () => (behind.kind === "node" ? nodeSamples(behind.node) : routerSamples(behind.router)),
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

function routerSamples({ mesh, rpc }: AssembledRouter): Sample[] {
  return [...counterSamples("transport", mesh.stats), ...counterSamples("rpc", rpc.stats)];
}

function nodeSamples(node: AssembledNode): Sample[] {
  const { host, engine, mesh, rpc } = node;
  const { freeBytes } = engine.diskSpace();
  return [
    ...counterSamples("transport", mesh.stats),
    ...counterSamples("rpc", rpc.stats),
    ...counterSamples("raft", host.stats),
    {
      name: "kvorum_storage_syncs_total",
      help: "Synced writes since the start",
      type: "counter",
      value: engine.syncs,
    },
    gauge("kvorum_storage_sync_p99_seconds", "99th percentile of the last syncs", engine.syncP99Ms / 1000),
    gauge("kvorum_storage_free_bytes", "Free bytes of the data directory's disk", freeBytes),
    ...ailments.map((kind) => ({
      ...gauge(
        "kvorum_disk_ailment",
        "1 while this is wrong with the node's disk, so that others lead",
        host.ailment === kind ? 1 : 0,
      ),
      labels: { kind },
    })),
    gauge("kvorum_raft_groups", "Raft groups on this node", host.size.groups),
    gauge("kvorum_raft_groups_awake", "Raft groups that do not sleep", host.size.awake),
    {
      name: "kvorum_expired_keys_total",
      help: "Keys that went at the end of their TTL from shards led here, since the start",
      type: "counter",
      value: node.shards.expiredKeys,
    },
    gauge(
      "kvorum_idempotency_window_seconds",
      "How far back every request under an Idempotency-Key is known, in the shard here where that is least",
      node.shards.requestsKeptMs / 1000,
    ),
    gauge("kvorum_shards_led", "Shards this node leads", node.shards.ledShards().length),
    gauge("kvorum_placement_leader", "1 while this node leads placement", node.placement.leads ? 1 : 0),
    gauge("kvorum_placement_member", "1 where a replica of placement is", memberOf(node)),
  ];
}

function memberOf(node: AssembledNode): number {
  return node.host.view(placementGroup) === undefined ? 0 : 1;
}
