import type { HttpClient } from "../support/client/http.ts";
import { Cluster } from "../support/launcher/cluster.ts";
import type { Scope } from "../support/launcher/scope.ts";

export interface SingleNode {
  readonly cluster: Cluster;
  readonly client: HttpClient;
}

export interface SingleNodeOptions {
  /** The node's data directory is `n1` in this folder. */
  readonly folder: string;
  /** The built command of another checkout. */
  readonly main?: string;
  readonly environment?: Readonly<Record<string, string>>;
  /** The flags of a new cluster, in place of those for two hash shards. */
  readonly foundingFlags?: readonly string[];
}

/** Starts a cluster of one node, which ends with `scope`, and waits until it serves. */
export async function startSingleNode(scope: Scope, options: SingleNodeOptions): Promise<SingleNode> {
  const { environment, foundingFlags, ...rest } = options;
  const cluster = await Cluster.startHealthy({
    ...rest,
    nodes: 1,
    ...(foundingFlags === undefined
      ? { shards: 2 }
      : { shards: 1, commonFlags: ["--bootstrap", ...foundingFlags] }),
    environmentOf: () => ({ environment: { KVORUM_REPLICAS: "1", ...environment } }),
    defer: (end) => scope.defer(end),
  });
  return { cluster, client: cluster.member("n1").client };
}

/**
 * Variables that set a Node process's wall clock to `wallMs`, as of this call. The clock keeps running.
 * Clients follow the `Date` header, which `node:http` would take from the real clock.
 */
export function clockAt(wallMs: number): Record<string, string> {
  const preload = `
    import { subscribe } from "node:diagnostics_channel";
    const now = Date.now;
    Date.now = () => now() + ${wallMs - Date.now()};
    subscribe("http.server.request.start", ({ response }) =>
      response.setHeader("Date", new Date(Date.now()).toUTCString()),
    );`;
  return { NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(preload)}` };
}
