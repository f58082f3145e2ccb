/**
 * Checks the readiness of a dev cluster through its public HTTP API.
 * @module
 */
import { get, type IncomingMessage } from "node:http";
import type { ApiType } from "#proto";
import { asDocument, documentsOf } from "#proto/responses";
import { plural } from "#runtime";

export const readyPollMs = 100;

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
  const status: Partial<ApiType<"Cluster">> = asDocument((await fetch(`${first}/v1/admin/cluster`))?.body);
  const { total = 0, healthy = 0 } = status.shards ?? {};
  const ready = total >= shards && healthy === total;
  return {
    ready,
    missing: ready
      ? ""
      : `${healthy} of ${plural(Math.max(shards, total), "shard")} ${healthy === 1 ? "has" : "have"} a leader and all replicas`,
  };
}

/** Whether the cluster confirms that it has no node of this name. Without a response, the result is false. */
export async function isUnknownNode(name: string, urls: Iterable<string>, fetch: Fetch): Promise<boolean> {
  for (const url of urls) {
    const response = await fetch(`${url}/v1/admin/nodes`);
    const { items } = asDocument(response?.body);
    if (Array.isArray(items)) return !documentsOf(items).some((node) => node["name"] === name);
  }
  return false;
}

/**
 * The nodes are children of this process, so no proxy applies.
 * @param token - the bearer token, if the cluster requires one
 */
export function httpFetch(token: string | undefined): Fetch {
  const headers = token === undefined ? {} : { authorization: `Bearer ${token}` };
  return async (url) => {
    try {
      const options = { agent: false, headers, signal: AbortSignal.timeout(2000) };
      const response = await new Promise<IncomingMessage>((resolve, reject) => {
        get(url, options, resolve).on("error", reject);
      });
      const text = Buffer.concat(await response.toArray()).toString();
      return { ok: response.statusCode === 200, body: text.startsWith("{") ? JSON.parse(text) : undefined };
    } catch {
      // Not listening yet, or busy starting.
      return undefined;
    }
  };
}
