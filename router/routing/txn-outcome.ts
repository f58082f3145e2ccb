import type { IdRefusal } from "#proto";
import { type Failure, failureOf, type ProgramOutcome, type Ran, type RouterStats } from "./outcome.ts";
import type { RouteCache } from "./routes/route-cache.ts";
import type { KeyspaceRoutes } from "./routes/route-map.ts";

type Refusal = Required<Pick<Failure, "code" | "detail" | "outcome">>;

const idRefusals: Readonly<Record<IdRefusal, Refusal>> = {
  conflict: {
    code: "idempotency_conflict",
    detail: "this Idempotency-Key belongs to another request for the key",
    outcome: "not_applied",
  },
  expired: {
    code: "idempotency_expired",
    detail:
      "what this Idempotency-Key has done is no longer on record, and nothing more will be done under it",
    outcome: "unknown",
  },
  ahead: {
    code: "bad_parameter",
    detail: "Idempotency-Key: the time in this UUIDv7 is more than 60 s ahead",
    outcome: "not_applied",
  },
};

/** What a caller is told of a program that its shard has answered: one with which nothing was done has failed. */
export function programOutcome(
  { answer, replayed, kind, ...served }: Ran,
  stats: RouterStats,
  partedKeys: () => string,
): ProgramOutcome {
  if (answer.kind !== "id_refused" && answer.kind !== "cross_shard")
    return { kind, answer, replayed, ...served };
  const { code, detail, outcome }: Refusal =
    answer.kind === "id_refused"
      ? idRefusals[answer.reason]
      : { code: "cross_shard", detail: partedKeys(), outcome: "not_applied" };
  if (outcome === "unknown") stats.unknownOutcomes++;
  return { ...failureOf(stats, code, detail, served), outcome, ...(replayed ? { replayed } : {}) };
}

/** Names the shards of `keys`, as far as they are known here. */
export function partedKeysIn(
  cache: RouteCache,
  keyspace: KeyspaceRoutes,
  keys: readonly Uint8Array[],
): string {
  const shards = new Set(keys.map((key) => cache.lookup(keyspace, key)?.shard.id ?? 0));
  shards.delete(0);
  const { partition } = keyspace.descriptor;
  const advice = partition === "hash" ? "; keys with the same {tag} always share one" : "";
  return `the keys are in the shards ${[...shards].sort((a, b) => a - b).join(", ")}${advice}`;
}
