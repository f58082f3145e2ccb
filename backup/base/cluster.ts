/**
 * The injected client of a cluster's HTTP API, and the kinds of request that several jobs send.
 * @module
 */
import type { ApiType, SchemaName } from "#proto";
import { type Api, asDocument, type Document, type Query, type Request } from "#proto/responses";
import { BackupError } from "./errors.ts";

/** The server's limit of the keyspaces of one snapshot. */
export const snapshotKeyspacesMax = 256;

export type { Api, Query, Request };

/**
 * The `defaultTimeoutMs` of a request with much work. The addresses share the limit, so with a short one a
 * slow cluster would receive the request again at the next address while it still applies the first copy.
 */
export const longRequestMsMax = 60_000;

/** The client of a cluster. Every expected failure is a BackupError; a failed request is a ClusterError. */
export interface Cluster {
  /** @param rotation - selects the address that is tried first, modulo their number */
  open(rotation?: number): Api;
  /** The wall clock of a node, in µs since 1970. */
  nowMicros(): Promise<number>;
  /** Whether the cluster with the id `cluster` was recovered from the one with the id `earlier`. */
  isRecoveryOf(cluster: string, earlier: string): Promise<boolean>;
  /** Opens a snapshot of whole keyspaces, renews it while `use` runs, and then deletes it. */
  withSnapshot<T>(keyspaces: readonly string[], use: (id: string) => Promise<T>): Promise<T>;
}

/** Requests that start at each of the first `addresses` in turn, so that several routers share the work. */
export function openSpread(cluster: Cluster, addresses: number): Api {
  const apis = Array.from({ length: addresses }, (_, rotation) => cluster.open(rotation));
  let requests = 0;
  const next = (): Api => apis[requests++ % addresses] as Api;
  return {
    call: (request) => next().call(request),
    json: (request) => next().json(request),
    lines: (request, endless) => next().lines(request, endless),
  };
}

/** Fetches one document from the admin API. */
export async function fetchOne<Name extends SchemaName>(
  cluster: Cluster,
  path: string,
): Promise<ApiType<Name>> {
  return asDocument(await cluster.open().json({ method: "GET", path })) as ApiType<Name>;
}

/** The items of each page of a list or a scan. */
export async function* pagesOf<Item>(
  api: Api,
  path: string,
  query: Query,
  headers: Request["headers"] = {},
): AsyncIterable<readonly Item[]> {
  let cursor: string | undefined;
  do {
    const page = asDocument(await api.json({ method: "GET", path, query: { ...query, cursor }, headers }));
    if (!Array.isArray(page["items"]))
      throw new BackupError("failed", `${path}: the response has no list of items`);
    yield page["items"];
    cursor = typeof page["cursor"] === "string" && page["cursor"] !== "" ? page["cursor"] : undefined;
  } while (cursor !== undefined);
}

/** Fetches all pages of a list. */
export async function fetchAll<Name extends SchemaName>(
  api: Api,
  path: string,
): Promise<readonly ApiType<Name>[]> {
  const items: ApiType<Name>[] = [];
  for await (const page of pagesOf<ApiType<Name>>(api, path, {})) items.push(...page);
  return items;
}

export function listKeyspaces(api: Api): Promise<readonly ApiType<"Keyspace">[]> {
  return fetchAll<"Keyspace">(api, "/v1/admin/keyspaces");
}

export async function keyspaceNamesOf(cluster: Cluster): Promise<readonly string[]> {
  return (await listKeyspaces(cluster.open())).map(({ name }) => name);
}

export function getCluster(cluster: Cluster): Promise<ApiType<"Cluster">> {
  return fetchOne<"Cluster">(cluster, "/v1/admin/cluster");
}

export function getSettings(cluster: Cluster): Promise<ApiType<"Settings">> {
  return fetchOne<"Settings">(cluster, "/v1/admin/config");
}

const jsonHeaders = { "content-type": "application/json" };

/** Sends a write that is not retried if its outcome is unknown. */
export function sendJson(
  cluster: Cluster,
  method: "PUT" | "POST",
  path: string,
  body: object,
): Promise<unknown> {
  return cluster.open().json({ method, path, headers: jsonHeaders, body: JSON.stringify(body) });
}

/** Sends a change of the cluster under an idempotency key, so that it is applied at most once. */
export async function sendOnce(
  cluster: Cluster,
  { method, path, body }: Pick<Request, "method" | "path"> & { readonly body: object },
): Promise<Document> {
  const request = { method, path, once: true, headers: jsonHeaders, body: JSON.stringify(body) };
  const text = new TextDecoder().decode((await cluster.open().call(request)).body);
  return text === "" ? {} : asDocument(JSON.parse(text));
}
