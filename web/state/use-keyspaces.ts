import type { Keyspace } from "../api/types.ts";
import { useDashboard } from "./dashboard.ts";
import { pauseMsFor } from "./use-cluster.ts";
import { type Polled, usePoll, useRefresh } from "./use-poll.ts";

/** Polls the keyspaces, if the token may list them, and loads them at once after a creation. */
export function useKeyspaces(): Polled<readonly Keyspace[]> {
  const { api, may, cluster } = useDashboard();
  const status = cluster.data?.status;
  const key = may.seesCluster ? "keyspaces" : undefined;
  const keyspaces = usePoll(key, () => api.poll.listKeyspaces(), pauseMsFor(status, 4));
  useRefresh(keyspaces, status?.cluster.keyspaces_created ?? 0);
  return keyspaces;
}
