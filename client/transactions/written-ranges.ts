import type { Request } from "../requests/caller.ts";
import { type Bounds, boundsOf } from "../values/bounds.ts";
import { fromJson, type JsonBytes } from "../values/bytes.ts";

/** Keys of one keyspace. */
export interface KeyspaceRange extends Bounds {
  readonly keyspace: string;
}

type OperationBody = Readonly<Record<string, { readonly key: JsonBytes; readonly keyspace?: string }>>;

const dataPath = /^\/v1(?:\/ks\/([^/]+))?(?:\/(kv|txn|batch|scan)(?:\/(.*)|\?(.*))?)?$/;

/**
 * The keys whose revisions a request changes if it is applied. A touch changes none.
 * @param succeeded - which branch of a transaction ran; undefined for either
 */
export function writtenRanges({ method, path, query, body }: Request, succeeded?: boolean): KeyspaceRange[] {
  const [, escaped = "default", route, inPath, inQuery = ""] = dataPath.exec(path) ?? [];
  if (route === undefined || method === "GET" || query?.["touch"]) return [];
  const own = decodeURIComponent(escaped);
  if (route === "kv" || route === "scan") {
    const fields = (inPath === undefined ? inQuery : `key=${inPath}`).split("&").map((one) => one.split("="));
    const range = Object.fromEntries(fields.map(([name, value = ""]) => [name, unescapeKey(value)]));
    return [{ keyspace: own, ...boundsOf(range) }];
  }
  const lists: Readonly<Record<string, readonly OperationBody[]>> = JSON.parse(`${body}`);
  const names = succeeded === undefined ? ["ops", "then", "else"] : [succeeded ? "then" : "else"];
  return names
    .flatMap((name) => lists[name] ?? [])
    .flatMap(({ put, increment, delete: deleted }) => put ?? increment ?? deleted ?? [])
    .map(({ key, keyspace = own }) => ({ keyspace, ...boundsOf({ key: fromJson(key) }) }));
}

function unescapeKey(escaped: string): Uint8Array {
  const parts = escaped.match(/%..|./g) ?? [];
  return Uint8Array.from(parts, (part) =>
    part.length > 1 ? Number.parseInt(part.slice(1), 16) : part.charCodeAt(0),
  );
}
