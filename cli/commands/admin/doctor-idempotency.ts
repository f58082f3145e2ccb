/**
 * The check of `kvorum doctor` for the retention of idempotency keys.
 * @module
 */
import { plural } from "#runtime";
import type { Received } from "../../api/response-types.ts";
import type { Finding } from "./doctor-placement.ts";

/** Nothing is reported while no leader has checked, as in a cluster of an earlier release. */
export function idempotencyFindings({ idempotency }: Received<"Cluster">): Finding[] {
  const { checked = 0, shortened = 0, window_ms: windowMs = 0 } = idempotency ?? {};
  if (checked === 0) return [];
  const check = "idempotency keys";
  const shards = `${plural(checked, "shard")} checked`;
  if (shortened === 0)
    return [{ check, verdict: "ok", detail: `${shards}, none has dropped a record early` }];
  const detail =
    `${shards}, ${shortened} with a retention of as little as ${plural(Math.floor(windowMs / 60_000), "minute")}. ` +
    "A later repeat under a key that is no UUIDv7 is applied again: raise idempotency_keep_per_shard, or lower idempotency_keep_ms to the time that you need";
  return [{ check, verdict: "warning", detail }];
}
