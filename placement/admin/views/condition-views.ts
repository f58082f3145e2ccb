import { type ApiType, formatTimeToMs } from "#proto";
import { cohortsOf } from "../../model/cohorts.ts";
import { conditionOf, isInternal } from "../../model/conditions.ts";
import type { Model } from "../../model/model.ts";

export function conditionsView(model: Model): ApiType<"ShardConditions"> {
  const none = { total: 0, healthy: 0, changing: 0, degraded: 0, unavailable: 0 };
  const counts = { user: { ...none }, internal: { ...none } };
  for (const { shard, count } of cohortsOf(model)) {
    const own = isInternal(shard) ? counts.internal : counts.user;
    own.total += count;
    own[conditionOf(model, shard)] += count;
  }
  const [first] = cohortsOf(model)
    .flatMap(({ shard }) =>
      conditionOf(model, shard) === "unavailable" ? (shard.trouble?.leaderless ?? []) : [],
    )
    .sort((a, b) => a.sinceMs - b.sinceMs);
  if (first === undefined) return counts;
  const since = formatTimeToMs(model.wallMicros - Math.round((model.nowMs - first.sinceMs) * 1_000));
  return { ...counts, outage: { since, or_earlier: first.orEarlier } };
}
