import type { ApiType } from "#proto";
import type { Model } from "../../model/model.ts";

/** Sums what the nodes that are up have reported about the idempotency records of their shards (R69). */
export function idempotencyView({ nodes, settings }: Model): ApiType<"IdempotencyRetention"> {
  const view = { checked: 0, shortened: 0, window_ms: settings.idempotency_keep_ms };
  for (const { liveness, reported } of nodes.values()) {
    const report = liveness === "up" ? reported?.idempotency : undefined;
    if (report === undefined) continue;
    view.checked += report.checked;
    view.shortened += report.shortened;
    if (report.shortened > 0) view.window_ms = Math.min(view.window_ms, report.windowMs);
  }
  return view;
}
