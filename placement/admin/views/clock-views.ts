import type { ApiType } from "#proto";
import type { Model } from "../../model/model.ts";

/** Sums what the nodes that are up have reported about the clocks of the shards that they lead (R113). */
export function clocksView({ nodes }: Model): ApiType<"ShardClocks"> {
  const view = { checked: 0, ahead: 0, ahead_ms: 0 };
  for (const { liveness, reported } of nodes.values()) {
    const clocks = liveness === "up" ? reported?.shardClocks : undefined;
    view.checked += clocks?.checked ?? 0;
    view.ahead += clocks?.ahead ?? 0;
    view.ahead_ms = Math.max(view.ahead_ms, clocks?.aheadMs ?? 0);
  }
  return view;
}
