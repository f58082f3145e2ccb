import { apiSchemas } from "#proto";
import { codesOf } from "./codes.ts";
import { components, type Json, ref, repeatedParameter, requestContentOf } from "./openapi-parts.ts";
import { Responses } from "./openapi-responses.ts";
import type { Operation } from "./operation.ts";
import { operationOf, resources, type Variant, variantsOf } from "./resources.ts";

/** Generates the OpenAPI 3.1 document from the same tables from which the server registers its routes. */
export function openApi(version: string): Json {
  const responses = new Responses();
  const paths = Object.values(resources).flatMap((resource) =>
    variantsOf(resource).map((variant) => [variant.path, describePath(variant, responses)]),
  );
  return {
    openapi: "3.1.0",
    info: {
      title: "Kvorum",
      version,
      summary: "A sharded, replicated key-value store",
      description:
        "Every node and stateless router serves the same API. Errors are `application/problem+json`; see the [error codes](/docs/errors).",
      license: { name: "Apache-2.0", identifier: "Apache-2.0" },
    },
    security: [{}, { token: [] }],
    tags: [
      { name: "key", description: "Read and write a single key" },
      { name: "data", description: "Batches, transactions, scans, watches and backups" },
      { name: "keyspace", description: "The key and data routes for a keyspace other than `default`" },
      { name: "admin", description: "Inspect and change the cluster" },
      { name: "page", description: "Health checks, metrics and documentation" },
    ],
    paths: Object.fromEntries(paths),
    components: { ...components(), responses: responses.all },
  };
}

function describePath(variant: Variant, responses: Responses): Json {
  const inPath = [...variant.path.matchAll(/\{(\w+)\}/g)].map(([, name]) => `path.${name}`);
  const common = [
    ...inPath,
    ...(isByQuery(variant) ? ["key"] : []),
    "X-Request-Id",
    "Kvorum-Trace",
    "traceparent",
  ];
  const operations = variant.methods.flatMap((method) => {
    const operation = operationOf(variant, method);
    return operation === undefined
      ? []
      : [[method.toLowerCase(), describe(variant, method, operation, responses)]];
  });
  return {
    parameters: common.map((name) => ref("parameters", name)),
    ...Object.fromEntries(operations),
  };
}

function isByQuery({ suffix }: Variant): boolean {
  return suffix.startsWith("ByQuery");
}

function describe(variant: Variant, method: string, operation: Operation, responses: Responses): Json {
  const { id, summary, query = [], repeats = [], headers = [], body, formats } = operation;
  const single = query.filter((name) => !repeats.includes(name));
  const idempotency =
    variant.kind === "admin" && !["GET", "HEAD"].includes(method) ? ["Idempotency-Key"] : [];
  const accept = [operation.responses[200]].flat().includes("EventStream") ? ["Accept"] : [];
  const successes = Object.entries(operation.responses).map(([status, bodies]) => [
    status,
    responses.success(bodies, formats),
  ]);
  const notes = [
    ...(method === "HEAD" ? ["headers only"] : []),
    ...(isByQuery(variant) ? ["key in the query"] : []),
  ];
  return {
    operationId: `${id}${method === "HEAD" ? "Head" : ""}${variant.suffix}`,
    tags: [variant.tag],
    summary: notes.length === 0 ? summary : `${summary} (${notes.join(", ")})`,
    ...(variant.isOpen === true ? { security: [] } : {}),
    parameters: [
      ...repeats.map(repeatedParameter),
      ...[...single, ...accept, ...headers, ...idempotency].map((name) => ref("parameters", name)),
    ],
    ...(body === undefined
      ? {}
      : {
          requestBody: { required: "required" in apiSchemas[body], content: requestContentOf(body, formats) },
        }),
    responses: { ...Object.fromEntries(successes), ...responses.errors(codesOf(variant, method, operation)) },
  };
}
