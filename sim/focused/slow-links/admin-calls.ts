/** The operations of an administrator. @module */
import { invariant } from "#runtime";
import type { Api } from "./api.ts";
import type { Script } from "./data-calls.ts";

interface Shard {
  readonly id: number;
  readonly leader: string | null;
  readonly replicas: readonly { readonly node: string }[];
}

async function shardsOf(api: Api, keyspace: string): Promise<readonly [Shard, ...Shard[]]> {
  const query = `keyspace=${keyspace}`;
  const { items } = await api.call<{ readonly items: readonly Shard[] }>("GET /v1/admin/shards", { query });
  const [first, ...others] = items;
  invariant(first !== undefined, "a keyspace has a shard");
  return [first, ...others];
}

async function views(api: Api): Promise<void> {
  const [{ id }] = await shardsOf(api, "default");
  const lists = "cluster nodes shard-map load-history operations config keyspaces audit events".split(" ");
  await Promise.all([
    ...lists.map((name) => api.call(`GET /v1/admin/${name}`)),
    ...["", "/can-stop"].map((rest) => api.call(`GET /v1/admin/nodes/{name}${rest}`, { of: "n2" })),
    ...["", "/why", "/events"].map((rest) => api.call(`GET /v1/admin/shards/{id}${rest}`, { of: id })),
    ...["locate", "why"].map((name) => api.call(`GET /v1/admin/${name}`, { query: "key=a" })),
  ]);
}

async function tokens(api: Api): Promise<void> {
  const of = "billing";
  await api.call("POST /v1/admin/tokens", { body: { name: of, grants: [{ role: "read" }] } });
  await api.call("GET /v1/admin/tokens");
  await api.call("GET /v1/admin/tokens/{name}", { of });
  await api.call("PATCH /v1/admin/tokens/{name}", { of, body: { requests_per_s: 500 } });
  await api.call("POST /v1/admin/tokens/{name}/rotate", { of, body: { overlap: "1h" } });
  await api.call("DELETE /v1/admin/tokens/{name}", { of });
  await api.call("GET /v1/admin/hashes");
}

async function upkeep(api: Api): Promise<void> {
  const { cluster_id: cluster } = await api.call<{ readonly cluster_id: string }>("GET /v1/admin/cluster");
  const archive = "5b1c9e0f7a2d4c6e8b3f1a0d9c7e5b42";
  const report = { archive, cluster, location: "s3://a/b", gaps: [], gap_count: 0, gap_ms: 0, lag_ms: 0 };
  const { id: of } = await api.call<{ readonly id: string }>("POST /v1/admin/archives", { body: report });
  await api.call("GET /v1/admin/archives");
  await api.call("POST /v1/admin/archives/{name}/base", { of });
  await api.call("DELETE /v1/admin/archives/{name}", { of });
  await api.call("POST /v1/admin/snapshot");
  await api.call("POST /v1/admin/nodes/{name}/compact", { of: "n2" });
  await api.call("POST /v1/admin/scrub", { body: {} });
  await api.call("GET /v1/admin/scrub");
  await api.call("DELETE /v1/admin/scrub");
}

export const adminScripts: Readonly<Record<string, Script>> = { views, tokens, upkeep };

/** Placement's own moves and merges would conflict with the administrator's. */
export async function stopBalancing(api: Api): Promise<void> {
  await api.call("PATCH /v1/admin/config", { body: { rebalance_enabled: false, merge_empty: false } });
}

export async function keepHistory(api: Api): Promise<void> {
  await api.call("PATCH /v1/admin/keyspaces/{name}", { of: "default", body: { history_ms: 3_600_000 } });
}

/** Each step needs an election, or pauses writes for a limited time. */
export async function reshape(api: Api): Promise<void> {
  const keyspace = "reshaped";
  await api.call("POST /v1/admin/keyspaces", { body: { name: keyspace, partition: "range" } });
  const [{ id: of }] = await shardsOf(api, keyspace);
  await api.operate("POST /v1/admin/shards/{id}/split", { of, body: { at: "m" } });
  await api.call("PUT /v1/ks/{keyspace}/kv", { of: keyspace, query: "key=z", body: "1" });
  const [left, right] = await shardsOf(api, keyspace);
  await api.operate("POST /v1/admin/shards/{id}/merge", { of: left.id, body: { with: right?.id } });
  await api.operate("DELETE /v1/admin/keyspaces/{name}", { of: keyspace });
  await api.call("DELETE /v1/admin/operations/{id}", { of: 1_000, fails: "not_found" });
}

/** Moves the leader and the replicas of the only shard among four nodes. */
export async function move(api: Api): Promise<void> {
  const [{ id, leader, replicas }] = await shardsOf(api, "default");
  const from = replicas.find(({ node }) => node !== leader)?.node ?? "";
  const to = ["n1", "n2", "n3", "n4"].find((name) => replicas.every(({ node }) => node !== name)) ?? "";
  await api.operate("POST /v1/admin/shards/{id}/transfer-leader", { of: id, body: { to: from } });
  await api.operate("POST /v1/admin/shards/{id}/move", { of: id, body: { from, to } });
  await api.operate("PATCH /v1/admin/nodes/{name}", { of: to, body: { labels: { rack: "a" } } });
  await api.operate("POST /v1/admin/nodes/{name}/drain", { of: to });
  await api.operate("POST /v1/admin/nodes/{name}/undrain", { of: to });
  await api.operate("POST /v1/admin/shards/{id}/scatter", { of: id });
  await api.operate("POST /v1/admin/rebalance", { body: {} });
  await api.operate("POST /v1/admin/nodes/{name}/decommission", { of: from });
  await api.operate("POST /v1/admin/nodes/{name}/recommission", { of: from });
  await api.operate("POST /v1/admin/nodes/{name}/decommission", { of: from });
  // The request may be sent to the node that it removes, which exits before it responds.
  await api.call("DELETE /v1/admin/nodes/{name}", { of: from, idempotencyKey: "remove-the-node" });
}

/** These reject the writes of all other callers. */
export async function changeRole(api: Api): Promise<void> {
  const source = "archive 5b1c9e0f7a2d4c6e8b3f1a0d9c7e5b42";
  await api.call("POST /v1/admin/close", { body: { source } });
  await api.call("PUT /v1/admin/hashes", { body: { tokens: [] } });
  await api.call("POST /v1/admin/floor", { body: { keyspace: "default", revision: 1 } });
  await api.call("POST /v1/admin/open", { body: { source, force: true } });
  await api.call("PUT /v1/admin/standby", { body: {} });
  await api.call("GET /v1/admin/standby");
  const follower = "3fa9c1d2";
  const position = { id: "first", follower, archive: "5b1c", serial: 1, phase: "loading" };
  const body = { revision: 0, position, changes: [] };
  const { revision } = await api.call<{ readonly revision: number }>("POST /v1/admin/standby/changes", {
    body,
  });
  await api.call("POST /v1/admin/standby/keyspaces", { body: { revision, delete: "absent" } });
  const archive = { location: "s3://a/b", end: 0, restorable_end: 0, read_age_ms: 0 };
  await api.call("PUT /v1/admin/standby/contact", { body: { follower, archive } });
  await api.call("POST /v1/admin/promote", { body: { force: true } });
}
