import { until } from "../wait.ts";
import { type HttpClient, header, type Reply } from "./http.ts";

/**
 * Reads a key from a node's own replica, at `revision` or later. A router prefers that replica, but hedges a
 * slow read to another (R42), for example while a reader thread starts. Such a read is repeated.
 */
export function readOwnReplica(
  { name, client }: { readonly name: string; readonly client: HttpClient },
  key: string,
  revision: number,
): Promise<Reply> {
  return until(`${name} serves ${key}`, async () => {
    const reply = await client.call("GET", `/v1/kv/${key}?consistency=stale&min_revision=${revision}`);
    return header(reply, "kvorum-served-by") === name && reply.status < 500 && reply;
  });
}
