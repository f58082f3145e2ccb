/**
 * The names and attributes of spans, by OpenTelemetry's semantic conventions for databases and messaging.
 * Only `db.query.text` can contain a key, and none contains a value.
 * @module
 */
import { type Attributes, SpanKind } from "@opentelemetry/api";
import { KvorumError, type Traced } from "#client";

export interface Description {
  readonly name: string;
  readonly kind: SpanKind;
  readonly attributes: Attributes;
}

type Call = Extract<Traced, { kind: "call" }>;

export function describe(traced: Traced, showsKeys: boolean): Description {
  switch (traced.kind) {
    case "call":
      return describeCall(traced, showsKeys);
    case "method":
      return database(traced.name, traced, SpanKind.CLIENT);
    case "callback":
      // This span's children are the requests, which a backend must not count twice.
      return database(traced.name, traced, SpanKind.INTERNAL);
    case "add":
      return messaging(traced.isInTransaction ? "create" : "send", traced, SpanKind.PRODUCER);
    case "job":
      return messaging("process", traced, SpanKind.CONSUMER);
  }
}

interface Target {
  readonly keyspace: string | undefined;
  readonly collection?: string | undefined;
  readonly batchSize?: number | undefined;
}

function database(
  operation: string,
  { keyspace, collection, batchSize }: Target,
  kind: SpanKind,
): Description {
  const attributes: Attributes = { "db.system.name": "kvorum", "db.operation.name": operation };
  if (keyspace === undefined) return { name: operation, kind, attributes };
  attributes["db.namespace"] = keyspace;
  // By the conventions, a single operation is not a batch.
  if (batchSize !== undefined && batchSize !== 1) attributes["db.operation.batch.size"] = batchSize;
  if (collection !== undefined) attributes["db.collection.name"] = collection;
  return { name: `${operation} ${collection ?? keyspace}`, kind, attributes };
}

function messaging(
  operation: string,
  { queue, keyspace }: { readonly queue: string; readonly keyspace: string },
  kind: SpanKind,
): Description {
  const attributes = {
    "messaging.system": "kvorum",
    "messaging.operation.name": operation,
    "messaging.operation.type": operation,
    "messaging.destination.name": queue,
    "kvorum.keyspace": keyspace,
  };
  return { name: `${operation} ${queue}`, kind, attributes };
}

/** Captures the keyspace and the resource. In every route, users' text comes only after the resource. */
const route = /^\/v1(?:\/ks\/([^/]+))?\/((?:admin\/)?[a-z-]+)/;
const clusterResource = /^(admin\/|leases|snapshots)/;

/** Other requests are named after their resource, such as `scan` or `txn`. */
const operations: Readonly<Record<string, string>> = {
  "GET kv": "get",
  "PUT kv": "put",
  "DELETE kv": "delete",
  "POST leases": "lease",
  "DELETE leases": "lease.revoke",
  "POST snapshots": "snapshot",
  "DELETE snapshots": "snapshot.close",
};

function describeCall(call: Call, showsKeys: boolean): Description {
  const [, keyspace = "default", resource = "request"] = route.exec(call.path) ?? [];
  const namespace = clusterResource.test(resource) ? undefined : decodeURIComponent(keyspace);
  const target = { keyspace: namespace, batchSize: call.batchSize };
  const description = database(operationOf(call, resource), target, SpanKind.CLIENT);
  if (showsKeys) description.attributes["db.query.text"] = `${call.method} ${call.path}`;
  return description;
}

function operationOf({ method, query }: Call, resource: string): string {
  const request = `${method} ${resource}`;
  if (request === "POST kv") return query?.["touch"] ? "touch" : "increment";
  if (resource.startsWith("admin/")) return request;
  return operations[request] ?? resource;
}

/** Parsing a URL for each call would cost more than the rest of its description. */
const addresses = new Map<string, Attributes>();
const addressesMax = 256;

/** Leaves out the rest of the URL, which may hold a password. */
export function addressAttributes(url: string): Attributes {
  const known = addresses.get(url);
  if (known !== undefined) return known;
  const { hostname, port, protocol } = new URL(url);
  const attributes = {
    "server.address": hostname.replace(/[[\]]/g, ""),
    "server.port": Number(port || (protocol === "https:" ? 443 : 80)),
  };
  if (addresses.size >= addressesMax) addresses.clear();
  addresses.set(url, attributes);
  return attributes;
}

/** Never reads the message, the stack or the cause, which can quote a key or a value. */
export function errorAttributes(error: unknown): Attributes {
  if (!KvorumError.is(error)) return { "error.type": typeOf(error) };
  const attributes: Attributes = { "error.type": error.code };
  if (error.outcome !== undefined) attributes["kvorum.outcome"] = error.outcome;
  if (error.requestId !== undefined) {
    // Only a server's response has an id. The client makes up the status of a timeout.
    attributes["db.response.status_code"] = `${error.status}`;
    attributes["kvorum.request_id"] = error.requestId;
  }
  return attributes;
}

/** A program can give an error any name, so only one that looks like a class's is exported. */
function typeOf(error: unknown): string {
  const { name } = Object(error);
  return typeof name === "string" && /^\w{0,60}(Error|Exception)$/.test(name) ? name : "_OTHER";
}
