/** The operations on keys, in scripts that run side by side on the default keyspace. @module */
import { type Api, unfinished } from "./api.ts";

export type Script = (api: Api) => Promise<void>;

/** Enough keys to be in several shards of a hash keyspace. */
function keysOf(prefix: string): string[] {
  return ["a", "b", "c", "d", "e"].map((name) => prefix + name);
}

function putsOf(prefix: string): unknown[] {
  return keysOf(prefix).map((key) => ({ put: { key, value: "1" } }));
}

/** Leaves locks in most shards for most of the time. */
export async function transact(api: Api): Promise<void> {
  await api.call("POST /v1/txn", { body: { then: putsOf("busy/") } });
}

async function keys(api: Api): Promise<void> {
  await api.call("PUT /v1/kv/{key}", { of: "key", body: "1" });
  for (const consistency of ["linearizable", "leader", "stale"])
    await api.call("GET /v1/kv/{key}", { of: "key", query: `consistency=${consistency}` });
  await api.call("POST /v1/kv/{key}", { of: "counter", query: "increment=1" });
  await api.call("DELETE /v1/kv/{key}", { of: "key", query: "purge=true" });
  await api.call("POST /v1/batch", { body: { ops: putsOf("batch/") } });
  await api.call("POST /v1/txn", { body: { then: keysOf("batch/").map((key) => ({ get: { key } })) } });
  await api.call("POST /v1/reservations", {
    body: { id: "6f1c0a9e4b7d2358", keys: [{ key: "key" }], ttl: "300ms" },
  });
  await api.call("GET /v1/routes");
  await api.call("GET /v1/addresses");
  await api.call("GET /v1/ks/{keyspace}/kv", { of: "missing", query: "key=a", fails: "no_such_keyspace" });
}

/** Repeats a request with its cursor until it is complete. */
async function paged(api: Api, route: string, query: string): Promise<void> {
  let page = await api.call<{ readonly cursor?: string | null }>(route, { query });
  while (typeof page.cursor === "string")
    page = await api.call(route, { query: `${query}&cursor=${page.cursor}` });
}

async function ranges(api: Api): Promise<void> {
  const query = "prefix=range/";
  await api.call("POST /v1/txn", { body: { then: putsOf("range/") } });
  await paged(api, "GET /v1/scan", query);
  await paged(api, "GET /v1/scan", "prefix=busy/");
  await paged(api, "GET /v1/count", query);
  const { since } = await api.call<{ readonly since: number }>("DELETE /v1/scan", { query });
  await paged(api, "GET /v1/history", query);
  await paged(api, "POST /v1/undo", `${query}&since=${since}`);
  await paged(api, "DELETE /v1/scan", `${query}&purge=true`);
}

async function watches(api: Api): Promise<void> {
  await api.call("PUT /v1/kv/{key}", { of: "watched", body: "1" });
  await api.call("GET /v1/watch", { query: "key=watched&initial=true", until: "watched" });
  await api.call("GET /v1/watch", { query: "prefix=busy/", until: "busy/a" });
  await api.call("GET /v1/watch", { query: "prefix=busy/&order=commit", until: "busy/a" });
}

async function leases(api: Api): Promise<void> {
  const grant = async (ttl: string): Promise<string> =>
    (await api.call<{ readonly id: string }>("POST /v1/leases", { body: { ttl } })).id;
  const attach = (prefix: string, lease: string): Promise<unknown> => {
    const then = keysOf(prefix).map((key) => ({ put: { key, value: "1", lease } }));
    return api.call("POST /v1/txn", { body: { then } });
  };
  const of = await grant("1h");
  await attach("revoked/", of);
  await api.call("POST /v1/leases/{lease}/renew", { of });
  await api.call("GET /v1/leases/{lease}", { of });
  await api.call("GET /v1/leases");
  await api.call("DELETE /v1/leases/{lease}", { of });
  const { count } = await api.call<{ readonly count: number }>("GET /v1/count", { query: "prefix=revoked/" });
  if (count !== 0) throw unfinished(`a revoked lease has ${count} keys`);
}

export async function snapshots(api: Api): Promise<void> {
  const open = async (): Promise<string> =>
    (await api.call<{ readonly id: string }>("POST /v1/snapshots", { body: { ttl: "10m" } })).id;
  const of = await open();
  await paged(api, "GET /v1/scan", `snapshot=${of}`);
  await api.call("GET /v1/backup", { query: `snapshot=${of}` });
  await api.call("POST /v1/snapshots/{snapshot}/renew", { of });
  await api.call("GET /v1/admin/snapshots");
  await api.call("DELETE /v1/snapshots/{snapshot}", { of });
  await api.call("DELETE /v1/admin/snapshots/{snapshot}", { of: await open() });
}

export const dataScripts: Readonly<Record<string, Script>> = { keys, ranges, watches, leases, snapshots };
