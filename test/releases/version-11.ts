/** What the recording `version-11.tar.gz` holds, and what its recorder and its test share. @module */
import type { Kvorum } from "#client";
import { Cluster } from "../support/launcher/cluster.ts";
import type { Scope } from "../support/launcher/scope.ts";
import type { Request } from "./contents.ts";
import type { RecordedCall } from "./version-11-calls.ts";
import type { RecordedValue } from "./version-11-values.ts";

export interface Version11 {
  /** Wall clock after the recording, ms. */
  readonly recordedAtMs: number;
  /** `tenant` may write only `tenantPrefix`, and `archiver` has the role `backup`. */
  readonly secrets: Readonly<Record<"tenant" | "archiver", string>>;
  /** The calls that have committed under a caller's idempotency key. */
  readonly calls: readonly RecordedCall[];
  /** A transaction that has used its idempotency key without a commit. */
  readonly abandoned: RecordedCall;
  /** The results of `readValue`, by the names of `schemaValues`. */
  readonly values: Readonly<Record<string, RecordedValue>>;
  /** The result of `readVersions`. */
  readonly versions: readonly string[];
  /** The id of a rebalance with splits that was running when the nodes were killed. */
  readonly rebalance: string;
}

export const version11Nodes: readonly string[] = ["n1", "n2"];
/** The value of `max_idempotency_keys_per_shard`. */
export const keysMax = 5_000;
/** The key whose versions were purged, in the keyspace `logged`. */
export const purgedKey = "purged";
/** The key that Redis scripts have incremented `scriptRuns` times. */
export const scriptKey = "hits";
export const scriptRuns = 40;

/** Starts two nodes that hold one replica of each shard, and waits until they serve. */
export function startTwoNodes(
  scope: Scope,
  folder: string,
  environmentOf: (name: string) => Readonly<Record<string, string>>,
  main?: string,
): Promise<Cluster> {
  return Cluster.startHealthy({
    folder,
    ...(main === undefined ? {} : { main }),
    nodes: version11Nodes.length,
    shards: 1,
    partition: "range",
    replicas: 1,
    environmentOf: (name) => ({ environment: environmentOf(name) }),
    defer: (end) => scope.defer(end),
  });
}

/** Every version in the keyspace `logged`, most of which are in its version logs. */
export async function readVersions(kv: Kvorum): Promise<string[]> {
  const versions = await kv.keyspace("logged").history({ prefix: "" }).toArray();
  return versions.map((version) => {
    const value = version.type === "put" ? String(version.value).trimEnd() : version.type;
    return `${version.key} ${version.revision} ${value}`;
  });
}

/** A transaction whose recorded result holds the value of `purgedKey`. */
export const readOfPurged: Request = {
  method: "POST",
  path: "/v1/ks/logged/txn",
  headers: { "content-type": "application/json", "idempotency-key": "read-of-purged" },
  body: JSON.stringify({ then: [{ get: { key: purgedKey } }, { put: { key: "reader", value: "done" } }] }),
};
