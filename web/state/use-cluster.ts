import { KvorumError } from "#client";
import type { Api } from "../api/api.ts";
import type { Status, Views } from "../api/types.ts";
import { type Verdict, verdictOf, verdictWithoutPlacement } from "../logic/verdict.ts";
import { type Polled, usePoll } from "./use-poll.ts";

export interface ClusterState {
  /** The last status that placement gave. It is out of date while `views` is set. */
  readonly status: Status | undefined;
  /** Set while the server responds but placement does not. */
  readonly views?: Views;
  readonly verdict: Verdict;
  /** When this page first saw the verdict's present label. */
  readonly noticedMs: number;
  /** When the server last responded. */
  readonly atMs: number;
}

/** Placement's cost of a listing grows with the number of shards, and so does the pause between two. */
export function pauseMsFor(status: Status | undefined, factor = 1): number {
  return factor * Math.min(20_000, 2_000 + 3 * (status?.cluster.shards.total ?? 0));
}

/** Polls the cluster's status. Its `error` is set only if the server itself fails or rejects the token. */
export function useCluster(api: Api, isAllowed: boolean): Polled<ClusterState> {
  return usePoll<ClusterState>(
    isAllowed ? "cluster" : undefined,
    async (previous) => {
      const next = await load(api, previous);
      const isSame = previous?.verdict.label === next.verdict.label;
      return { ...next, atMs: Date.now(), noticedMs: isSame ? previous.noticedMs : Date.now() };
    },
    (state) => pauseMsFor(state?.status),
  );
}

async function load(
  api: Api,
  previous: ClusterState | undefined,
): Promise<Omit<ClusterState, "noticedMs" | "atMs">> {
  try {
    const status = await api.status();
    return { status, verdict: verdictOf(status) };
  } catch (error) {
    if (KvorumError.is(error, "unauthenticated", "forbidden")) throw error;
    const views = await api.views();
    return { status: previous?.status, views, verdict: verdictWithoutPlacement(views) };
  }
}
