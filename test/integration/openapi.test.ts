// @module-tag slow
import { writeFileSync } from "node:fs";
import { request } from "node:http";
import { join } from "node:path";
import { Ajv } from "ajv";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { encodeFrames, multiplexType } from "#client/shared";
import { apiSchemas } from "#proto";
import { openApi } from "#router/http";
import { type DocumentedOperation, errorsOf, operationsOf } from "../support/client/openapi.ts";
import { Cluster, type Member } from "../support/launcher/cluster.ts";
import { Scope } from "../support/launcher/scope.ts";

const document = openApi("0.0.0");
const operations = operationsOf(document);
const ajv = new Ajv({ strict: false, validateFormats: false }).addSchema(document, "api");

const scope = new Scope();
let open: Member;
/** A router that requires tokens. */
let closed: Member;

beforeAll(async () => {
  const folder = scope.folder();
  const cluster = await Cluster.startHealthy({ folder, shards: 8, defer: (end) => scope.defer(end) });
  const tokens = join(folder, "tokens");
  writeFileSync(tokens, "secret admin\n");
  open = cluster.member("n1");
  closed = cluster.node("n4", ["--token-file", tokens]);
  scope.defer(() => closed.kill());
  closed.start();
  // The document's examples use this keyspace.
  const created = await send(json("/v1/admin/keyspaces?timeout=60s", { name: "users", shards: 1 }));
  expect(created.status, created.text).toBe(201);
  await closed.untilReady();
});

afterAll(() => scope.end());

interface Sent {
  readonly method: string;
  readonly path: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string;
  /** The declared length of a body that is never sent. */
  readonly announced?: number;
  /** HTTP/1.1 requires a Host header. */
  readonly hasHost?: boolean;
}

interface Got {
  readonly status: number;
  readonly type: string;
  readonly code: string | undefined;
  readonly allow: string | undefined;
  /** Empty for a stream. */
  readonly text: string;
}

function send(
  { method, path, headers, body, announced, hasHost = true }: Sent,
  { client } = open,
): Promise<Got> {
  return new Promise((resolve, reject) => {
    const length = announced ?? (body === undefined ? undefined : Buffer.byteLength(body));
    const outgoing = request(
      {
        agent: false,
        host: "127.0.0.1",
        port: client.port,
        method,
        path,
        setHost: hasHost,
        headers: { ...headers, ...(length === undefined ? {} : { "content-length": length }) },
      },
      (incoming) => {
        const { statusCode: status = 0, headers: fields } = incoming;
        const type = fields["content-type"] ?? "";
        const parts: Buffer[] = [];
        const finish = (): void => {
          const code = fields["kvorum-code"]?.toString();
          resolve({ status, type, code, allow: fields.allow, text: Buffer.concat(parts).toString() });
          outgoing.destroy();
        };
        incoming.on("data", (part: Buffer) => parts.push(part)).once("end", finish);
        if (/event-stream|ndjson/.test(type)) finish();
      },
    );
    outgoing.once("error", reject);
    if (announced === undefined) outgoing.end(body);
    else outgoing.flushHeaders();
  });
}

/** Optional parameters without which some operations fail, or respond with a stream. */
const alsoSent: Readonly<Record<string, string>> = {
  increment: "1",
  prefix: "g",
  Accept: "application/json",
};

/** Builds a request from the document's examples. @param changed - overrides, by parameter name */
function example(operation: DocumentedOperation, changed: Readonly<Record<string, string>> = {}): Sent {
  const { method, parameters } = operation;
  let { path } = operation;
  const query = new URLSearchParams();
  const headers: Record<string, string> = {};
  for (const { name, in: place, required, example } of parameters) {
    if (name === "prefix" && "key" in changed) continue;
    const value = changed[name] ?? (required === true ? String(example) : alsoSent[name]);
    if (value === undefined) continue;
    if (place === "path") path = path.replace(`{${name}}`, encodeURIComponent(value));
    else if (place === "query") query.set(name, value);
    else headers[name.toLowerCase()] = value;
  }
  const [type, body] = exampleBody(operation);
  return {
    method,
    path: query.size === 0 ? path : `${path}?${query}`,
    ...(body === undefined ? { headers } : { headers: { ...headers, "content-type": type }, body }),
  };
}

function exampleBody({ requestBody }: DocumentedOperation): readonly [string, string | undefined] {
  if (requestBody === undefined) return ["", undefined];
  if ("text/plain" in requestBody.content) return ["text/plain", "hello"];
  const [[type, { schema }] = ["", { schema: {} }]] = Object.entries(requestBody.content) as [
    string,
    { schema: object },
  ][];
  if (type === multiplexType)
    return [type, Buffer.from(encodeFrames([{ head: "GET /v1/kv/greeting", body: "" }])).toString()];
  const { $ref = "" } = schema as { $ref?: string };
  const { schemas } = document["components"] as { schemas: Record<string, { examples?: unknown[] }> };
  return [type, JSON.stringify(schemas[$ref.split("/").at(-1) ?? ""]?.examples?.[0])];
}

const long = "x".repeat(70_000);

/** Builds a request that causes each error, or returns undefined if the operation has no simple one. */
const provocations: Readonly<Record<string, (operation: DocumentedOperation) => Sent | undefined>> = {
  bad_request: (operation) => ({ ...example(operation), hasHost: false }),
  bad_parameter: (operation) => ({
    ...example(operation),
    path: `${example(operation).path.split("?")[0]}?nonsense=1`,
  }),
  forbidden: (operation) => ({ ...example(operation), headers: { host: "elsewhere.example" } }),
  misdirected: (operation) => withHeaders(operation, { "kvorum-cluster": "0".repeat(32) }),
  uri_too_long: (operation) => ({ ...example(operation), path: `${operation.path}?${long}` }),
  headers_too_large: (operation) => ({ ...example(operation), headers: { "x-long": long } }),
  not_implemented: (operation) => {
    const { method, path } = example(operation);
    return { method, path, headers: { "transfer-encoding": "gzip, chunked" } };
  },
  not_acceptable: (operation) => withHeaders(operation, { accept: "image/png" }),
  unsupported_media_type: (operation) =>
    withHeaders(operation, { "content-type": "text/csv", "content-encoding": "gzip" }, "a"),
  // A listing of history has this error only for more versions than it can read in its timeout.
  request_too_large: (operation) =>
    operation.path.endsWith("/history") ? undefined : { ...example(operation), announced: 17_000_000 },
  value_too_large: (operation) =>
    operation.path.includes("/kv") ? { ...example(operation), announced: 9_000_000 } : undefined,
  no_such_keyspace: (operation) => {
    const { path } = operation;
    // Only a standby gets as far as the keyspaces of these changes.
    if (path === "/v1/admin/standby/changes") return undefined;
    if (path === "/v1/admin/floor") return json(path, { keyspace: "nowhere", revision: 1 });
    if (path === "/v1/snapshots") return json(path, { keyspaces: ["nowhere"] });
    if (path === "/v1/txn") return json(path, { if: [{ keyspace: "nowhere", key: "k", exists: true }] });
    if (path.endsWith("/reservations")) {
      const keys = [{ keyspace: "nowhere", key: "k" }];
      return json(example(operation).path, { id: "0123456789abcdef", keys, ttl: "1s" });
    }
    const since = path.endsWith("/undo") ? { since: "2026-01-01T00:00:00Z" } : {};
    return example(operation, { keyspace: "nowhere", name: "nowhere", ...since });
  },
  key_empty: (operation) => (takesKey(operation) ? example(operation, { key: "" }) : undefined),
  key_too_large: (operation) =>
    takesKey(operation) ? example(operation, { key: "k".repeat(4_097) }) : undefined,
  precondition_failed: (operation) =>
    operation.method !== "POST" ? withHeaders(operation, { "if-match": '"1"' }) : undefined,
};

function takesKey({ parameters }: DocumentedOperation): boolean {
  return parameters.some(({ name }) => name === "key");
}

function withHeaders(operation: DocumentedOperation, headers: Record<string, string>, body?: string): Sent {
  const sent = example(operation);
  return { ...sent, headers: { ...sent.headers, ...headers }, ...(body === undefined ? {} : { body }) };
}

/** Errors that only certain requests cause. */
const special: Readonly<Record<string, readonly Sent[]>> = {
  not_found: [{ method: "GET", path: "/v1/kv/absent" }],
  snapshot_gone: [{ method: "GET", path: "/v1/kv/k?snapshot=lgHEAQDN6mCRAcQAxAA" }],
  no_such_lease: [{ method: "GET", path: "/v1/leases/3f6c1b9e-7a42-d0c5-91e8-5b2a6f04c7d3" }],
  not_a_number: [
    { method: "PUT", path: "/v1/kv/word", body: "word" },
    { method: "POST", path: "/v1/kv/word?increment=1" },
  ],
  out_of_range: [
    { method: "PUT", path: "/v1/kv/number", body: String(Number.MAX_SAFE_INTEGER) },
    { method: "POST", path: "/v1/kv/number?increment=1" },
  ],
  conflict: [json("/v1/admin/keyspaces", { name: "default" })],
  blocked: [json("/v1/admin/keyspaces", { name: "wide", replicas: 5 })],
  idempotency_conflict: [
    json("/v1/admin/snapshot", {}, { "idempotency-key": "one" }),
    json("/v1/admin/snapshot?shard=1", {}, { "idempotency-key": "one" }),
  ],
  // A UUIDv7 from 2023.
  idempotency_expired: [
    json("/v1/kv/k?increment=1", undefined, { "idempotency-key": "01890000-0000-7000-8000-000000000000" }),
  ],
};

/**
 * These need a full disk, a silent leader, a server bug, an older node, a held lock, a standby, a limit or an
 * hour of waiting. Unit tests cover them.
 */
const unprovoked = [
  "compacted",
  "contention",
  "cross_shard",
  "internal",
  "keyspace_full",
  "rate_limited",
  "standby",
  "storage_full",
  "timeout",
  "too_busy",
  "too_many_idempotency_keys",
  "too_many_leases",
  "too_slow",
  "unavailable",
];

function json(path: string, body: unknown, headers: Readonly<Record<string, string>> = {}): Sent {
  return {
    method: "POST",
    path,
    headers: { "content-type": "application/json", ...headers },
    body: JSON.stringify(body),
  };
}

describe("a running node matches the OpenAPI document", () => {
  it("the node serves this very document", async () => {
    const { info: _, ...served } = JSON.parse((await send({ method: "GET", path: "/openapi.json" })).text);
    expect(served).toEqual(JSON.parse(JSON.stringify({ ...document, info: undefined })));
  });

  it.each(Object.keys(document["paths"] as object))("%s has its methods, and no others", async (path) => {
    const own = operations.filter((operation) => operation.path === path);
    const { status, allow = "" } = await send({ method: "TRACE", path: example(own[0]!).path });
    expect(status).toBe(405);
    expect(allow.split(", ").sort()).toEqual(["OPTIONS", ...own.map(({ method }) => method)].sort());
  });

  it.each(operations)("$method $path has its parameters, and no others", async (operation) => {
    const { text, code } = await send(provocations["bad_parameter"]!(operation)!);
    expect(code).toBe("bad_parameter");
    if (operation.method === "HEAD") return;
    const known = /expected one of (.*)/.exec(JSON.parse(text).detail)?.[1]?.split(", ") ?? [];
    const named = operation.parameters.filter(({ in: place }) => place === "query").map(({ name }) => name);
    expect(known.sort()).toEqual(named.sort());
  });

  it.each(operations)("$method $path returns its documented errors", async (operation) => {
    for (const [code, status] of errorsOf(operation)) {
      const sent = provocations[code]?.(operation);
      if (sent === undefined) continue;
      // A read of an absent key ignores its condition.
      if (code === "precondition_failed") await send({ method: "PUT", path: sent.path, body: "present" });
      expect(await send(sent), code).toMatchObject({ code, status: status || expect.any(Number) });
    }
    const { code } = await send(example(operation), closed);
    expect(code === "unauthenticated").toBe(errorsOf(operation).has("unauthenticated"));
  });

  it.each(Object.entries(special))("%s", async (code, requests) => {
    const answers: Got[] = [];
    for (const sent of requests) answers.push(await send(sent));
    expect(answers.at(-1)?.code).toBe(code);
    expect(answers.slice(0, -1).map(({ status }) => status)).toEqual(requests.slice(1).map(() => 200));
  });

  // A generated client takes the first alternative that fits.
  it.each([
    ["Written", { put: { key: "first", value: "1" } }],
    ["Item", { get: { key: "first" } }],
    ["Item", { get: { key: "first, absent" } }],
    ["Counted", { increment: { key: "first", by: 1 } }],
    ["Touched", { touch: { key: "first", ttl: "1h" } }],
    ["Counted", { increment: { key: "first", by: 1 } }],
    ["Item", { get: { key: "first" } }],
    ["Deleted", { delete: { key: "first" } }],
  ])("a result matches %s before any other alternative: %j", async (kind, operation) => {
    const { text } = await send(json("/v1/txn", { then: [operation] }));
    const [result] = JSON.parse(text).results;
    const first = apiSchemas.Result.anyOf.find(({ $ref }) => ajv.validate(`api${$ref}`, result));
    expect(first?.$ref).toBe(`#/components/schemas/${kind}`);
  });

  it("no other error is in the document", () => {
    const documented = new Set(operations.flatMap((operation) => [...errorsOf(operation).keys()]));
    const provoked = [...Object.keys(provocations), ...Object.keys(special), "unauthenticated"];
    expect([...documented].sort()).toEqual([...provoked, ...unprovoked].sort());
  });

  // This comes last, because some examples change the cluster.
  it.each(operations)("$method $path responds to its example as described", async (operation) => {
    const { status, type, code, text } = await send(example(operation));
    const response = operation.responses[status] ?? operation.responses["default"]!;
    if (code !== undefined) expect([...errorsOf(operation).keys()]).toContain(code);
    else expect(Object.keys(operation.responses)).toContain(String(status));
    const [media = ""] = type.split(";");
    if (operation.method === "HEAD" || response.content === undefined) return;
    expect(Object.keys(response.content)).toContain(media in response.content ? media : "*/*");
    if (!media.endsWith("json") || media.endsWith("ndjson")) return;
    const place = `api#/components/responses/${response.name}/content/${media.replace("/", "~1")}/schema`;
    const fits = ajv.validate({ $ref: place }, JSON.parse(text));
    expect(fits, `${ajv.errorsText()}: ${text}`).toBe(true);
  });
});
