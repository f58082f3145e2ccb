/** Checks the readiness of a dev cluster through its public HTTP API. @module */
import { nodeFetch } from "#client/node-fetch";

export interface Readiness {
  readonly ready: boolean;
  /** Why the cluster is not ready. */
  readonly missing: string;
}

/** Fetches a JSON document. Resolves to undefined if the request fails. */
export type Fetch = (url: string) => Promise<{ readonly ok: boolean; readonly body: unknown } | undefined>;

/** @param shards - the minimum number of shards */
export async function checkReady(
  nodes: ReadonlyMap<string, string>,
  shards: number,
  fetch: Fetch,
): Promise<Readiness> {
  const responses = await Promise.all(
    [...nodes].map(async ([name, url]) => ({ name, ok: (await fetch(`${url}/readyz`))?.ok === true })),
  );
  const waiting = responses.filter(({ ok }) => !ok).map(({ name }) => name);
  if (waiting.length > 0) return { ready: false, missing: `not ready: ${waiting.join(", ")}` };
  const [first = ""] = nodes.values();
  const found = await listShards(first, fetch);
  const healthy = found.filter(isHealthy).length;
  const ready = found.length >= shards && healthy === found.length;
  return {
    ready,
    missing: ready
      ? ""
      : `${healthy} of ${Math.max(shards, found.length)} shards have a leader and all replicas`,
  };
}

async function listShards(url: string, fetch: Fetch): Promise<readonly unknown[]> {
  const found: unknown[] = [];
  let query = "";
  for (;;) {
    const page = pageOf((await fetch(`${url}/v1/admin/shards${query}`))?.body);
    found.push(...page.items);
    if (page.cursor === undefined) return found;
    query = `?cursor=${encodeURIComponent(page.cursor)}`;
  }
}

function pageOf(body: unknown): { readonly items: readonly unknown[]; readonly cursor: string | undefined } {
  if (typeof body !== "object" || body === null || !("items" in body) || !Array.isArray(body.items)) {
    return { items: [], cursor: undefined };
  }
  return {
    items: body.items,
    cursor: "cursor" in body && typeof body.cursor === "string" ? body.cursor : undefined,
  };
}

function isHealthy(shard: unknown): boolean {
  if (typeof shard !== "object" || shard === null) return false;
  return (
    "health" in shard && shard.health === "healthy" && "leader" in shard && typeof shard.leader === "string"
  );
}

/** @param token - the bearer token, if the cluster requires one */
export function httpFetch(token: string | undefined): Fetch {
  const headers = token === undefined ? {} : { authorization: `Bearer ${token}` };
  return async (url) => {
    try {
      const response = await nodeFetch(
        url,
        {
          method: "GET",
          headers,
          body: null,
          signal: AbortSignal.timeout(2000),
        },
        { agent: false },
      );
      const text = Buffer.from(await response.arrayBuffer()).toString();
      return { ok: response.status === 200, body: text.startsWith("{") ? JSON.parse(text) : undefined };
    } catch {
      // Not listening yet, or busy starting.
      return undefined;
    }
  };
}
