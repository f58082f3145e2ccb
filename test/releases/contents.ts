/** What a recorded data directory holds, as read through the HTTP API. @module */
import { createHash } from "node:crypto";
import { type HttpClient, header, textOf } from "../support/client/http.ts";

export interface Request {
  readonly method: string;
  readonly path: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string;
}

export interface Response {
  readonly status: number;
  readonly body: string;
}

export interface StoredKey {
  /** The key's URL path, which includes its keyspace. */
  readonly path: string;
  readonly status: number;
  readonly sha256?: string;
  readonly contentType?: string | undefined;
  readonly etag?: string | undefined;
  readonly expires?: string | undefined;
  readonly lease?: string | undefined;
}

export interface Contents {
  /** Wall clock after the recording, ms. */
  readonly recordedAtMs: number;
  readonly keyspaces: readonly object[];
  readonly shards: readonly object[];
  readonly settings: object;
  /** Every key that was written, including deleted ones. */
  readonly keys: readonly StoredKey[];
  /** Keys that changed after a snapshot was opened, as read at that snapshot. */
  readonly atSnapshot?: readonly StoredKey[];
  /** Requests with an idempotency key or a client session, and their first responses. */
  readonly idempotent: readonly { readonly request: Request; readonly response: Response }[];
}

export async function send(client: HttpClient, { method, path, ...options }: Request): Promise<Response> {
  const reply = await client.call(method, path, options);
  return { status: reply.status, body: textOf(reply) };
}

export function readKeys(client: HttpClient, paths: readonly string[]): Promise<StoredKey[]> {
  return Promise.all(
    paths.map(async (path) => {
      const reply = await client.call("GET", path);
      if (reply.status !== 200) return { path, status: reply.status };
      return {
        path,
        status: reply.status,
        sha256: sha256(reply.body),
        contentType: header(reply, "content-type"),
        etag: header(reply, "etag"),
        expires: header(reply, "kvorum-expires"),
        lease: header(reply, "kvorum-lease"),
      };
    }),
  );
}

/** The first 64 bits, in hexadecimal. */
export function sha256(bytes: Uint8Array | string): string {
  return createHash("sha256").update(bytes).digest("hex").slice(0, 16);
}

export function readKeyspaces(client: HttpClient): Promise<object[]> {
  return readList(client, "keyspaces", ["name", "partition", "slots", "replicas", "shards"]);
}

export function readShards(client: HttpClient): Promise<object[]> {
  return readList(client, "shards", ["id", "keyspace", "start", "end"]);
}

async function readList(client: HttpClient, name: string, fields: readonly string[]): Promise<object[]> {
  const { items } = await client.json<{ items: Record<string, unknown>[] }>(`/v1/admin/${name}`);
  return items.map((item) => Object.fromEntries(fields.map((field) => [field, item[field]])));
}
