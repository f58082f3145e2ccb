import { expect, it } from "vitest";
import { isCaughtUp, type ShardView, underLoad } from "./admin.ts";

it.each([
  [{ match_lag: 0 }, true, true],
  [{ match_lag: 3 }, false, true],
  [{ match_lag: 65 }, false, false],
  [{ match_lag: null }, false, false],
  [{ match_lag: 3, state: "catching_up" }, false, false],
  [{ match_lag: 0, role: "learner" }, false, false],
])("a follower with %j has caught up: %s when idle, %s under load", (follower, whenIdle, whenLoaded) => {
  const replicas = [
    { role: "voter", state: "leader", match_lag: 0 },
    { role: "voter", state: "follower", ...follower },
  ];
  const shards = [{ health: "healthy", leader: "n1", replicas } as unknown as ShardView];
  expect([isCaughtUp(shards), isCaughtUp(shards, underLoad)]).toEqual([whenIdle, whenLoaded]);
});
