/**
 * The requests that close and open a cluster, and those that pass while it is closed (R95).
 * @module
 */
import type { ApiType } from "#proto";
import { type Api, type Cluster, longRequestMsMax, type Request } from "../base/cluster.ts";
import { sendRepeatable } from "../standby/promotion.ts";

export async function closeCluster(cluster: Cluster, closing: ApiType<"Closing">): Promise<void> {
  await sendRepeatable(cluster, "POST", "/v1/admin/close", closing);
}

export async function openCluster(cluster: Cluster, opening: ApiType<"Opening">): Promise<void> {
  await sendRepeatable(cluster, "POST", "/v1/admin/open", opening);
}

/** @returns undefined if the cluster is open */
export function describeClosure({ closed, rebuild_source: source }: ApiType<"Cluster">): string | undefined {
  if (closed !== true) return undefined;
  return source === undefined
    ? "clients get a retryable error until kvorum rebuild has finished, or kvorum open has run"
    : `clients get a retryable error until the rebuild from ${source} has finished; repeat it if it has stopped`;
}

/** The same cluster, for requests that it serves only while it is closed. */
export function asRebuild(cluster: Cluster): Cluster {
  const marked = (request: Request): Request => ({
    ...request,
    headers: { ...request.headers, "kvorum-rebuild": "1" },
    defaultTimeoutMs: longRequestMsMax,
  });
  const open = (rotation?: number): Api => {
    const api = cluster.open(rotation);
    return {
      call: (request) => api.call(marked(request)),
      json: (request) => api.json(marked(request)),
      lines: (request, endless) => api.lines(marked(request), endless),
    };
  };
  return { ...cluster, open };
}
