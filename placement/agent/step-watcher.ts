import type { GroupId } from "#proto";
import type { GroupView } from "#raft/host";
import type { Cancel } from "#runtime";
import type { PlacementDependencies } from "../dependencies.ts";
import { nearlyCaughtUpLag } from "../model/report-changes.ts";

const pollMs = 20;
/** Further groups wait for the periodic report. */
const watchedGroupsMax = 64;

/**
 * Polls the groups led here that are in a change of members, until their learners have caught up and their
 * membership is settled. The host notifies of neither, and a move would wait for a periodic report each time.
 */
export class StepWatcher {
  readonly #parts: Pick<PlacementDependencies, "host" | "clock">;
  readonly #onReady: (group: GroupId) => void;
  readonly #polls = new Map<GroupId, Cancel>();
  #isStopped = false;

  constructor(parts: Pick<PlacementDependencies, "host" | "clock">, onReady: (group: GroupId) => void) {
    this.#parts = parts;
    this.#onReady = onReady;
  }

  watch(group: GroupId): void {
    if (this.#isStopped || this.#polls.has(group) || this.#polls.size >= watchedGroupsMax) return;
    const poll = (): void => {
      this.#polls.delete(group);
      const view = this.#parts.host().view(group);
      if (view !== undefined && isWaiting(view)) this.watch(group);
      else this.#onReady(group);
    };
    this.#polls.set(group, this.#parts.clock.after(pollMs, poll));
  }

  stop(): void {
    this.#isStopped = true;
    for (const cancel of this.#polls.values()) cancel();
  }
}

function isWaiting({ settled, progress, lastIndex }: GroupView): boolean {
  if (!settled) return true;
  return [...progress.values()].some(
    ({ isLearner, state, match }) =>
      isLearner && (state !== "Replicate" || lastIndex - match > nearlyCaughtUpLag),
  );
}
