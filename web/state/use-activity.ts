import type { Activity } from "../api/types.ts";
import { mergeActivity, refetchAfterMs } from "../logic/activity.ts";
import { useDashboard } from "./dashboard.ts";
import { type Polled, usePoll } from "./use-poll.ts";

const pauseMs = 5_000;

/** Polls the samples of the cluster, or of one node. */
export function useActivity(node?: string): Polled<Activity> {
  const { api } = useDashboard();
  return usePoll<Activity>(
    `activity ${node}`,
    async (old) => mergeActivity(old, await api.activity(refetchAfterMs(old), node)),
    pauseMs,
  );
}

/** The nodes that run without NATS. It asks only while a node is lost. */
export function useWithoutNats(lost: readonly string[]): readonly string[] {
  const { api } = useDashboard();
  const views = usePoll(lost.length === 0 ? undefined : `lost ${lost}`, () => api.views(), pauseMs);
  return views.data?.without_nats ?? [];
}
