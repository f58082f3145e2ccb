import { adminResources } from "./admin.ts";
import { dataResources } from "./data.ts";
import { keyResources } from "./keys.ts";
import type { Method, Operation, Resource } from "./operation.ts";
import { pageResources } from "./pages.ts";

/**
 * `key`: one key, its value as it is; `data`: many, in JSON. Reading needs a token of `read`, writing either one of
 * `write`, all other changes one of `admin`.
 */
export type Kind = "key" | "data" | "admin" | "page";

const kinds: Readonly<Record<Kind, Readonly<Record<string, Resource>>>> = {
  key: keyResources,
  data: dataResources,
  admin: adminResources,
  page: pageResources,
};

/** Those whose handlers `server.ts` names; placement answers the others. */
export type OwnName = keyof typeof keyResources | keyof typeof dataResources | keyof typeof pageResources;
export type ResourceName = OwnName | keyof typeof adminResources;

/** A resource as the server works with it. */
export interface Registered extends Resource {
  readonly kind: Kind;
  /** HEAD included. */
  readonly methods: readonly string[];
}

const order: readonly Method[] = ["GET", "PUT", "DELETE", "POST", "PATCH"];

/**
 * Every resource there is: what the server registers, what `405` lists, what requests may say, and what the OpenAPI
 * document describes.
 */
export const resources: Readonly<Record<ResourceName, Registered>> = Object.fromEntries(
  Object.entries(kinds).flatMap(([kind, table]) =>
    Object.entries(table).map(([name, resource]) => [name, register(kind as Kind, resource)]),
  ),
) as Record<ResourceName, Registered>;

export const resourceNames: readonly ResourceName[] = Object.keys(resources) as ResourceName[];

function register(kind: Kind, resource: Resource): Registered {
  const methods = order.filter((method) => resource[method] !== undefined);
  const operations = methods.map((method) => [method, withTimeout(kind, resource[method])]);
  return {
    ...resource,
    ...Object.fromEntries(operations),
    kind,
    methods: methods.flatMap((method) => (method === "GET" ? ["GET", "HEAD"] : method)),
  };
}

/** Wherever there is something to wait for. */
function withTimeout(kind: Kind, operation: Operation | undefined): Operation | undefined {
  if (operation === undefined || kind === "page") return operation;
  return { ...operation, query: [...(operation.query ?? []), "timeout"] };
}

/** A resource under one of its paths. */
export interface Variant extends Registered {
  /** Appended to operation ids, to keep them unique. */
  readonly suffix: string;
  /** Its OpenAPI tag. */
  readonly tag: string;
}

/** Key and data resources also exist per keyspace, and a key can also be given in the query. */
export function variantsOf(resource: Registered): readonly Variant[] {
  const { path, kind } = resource;
  const variants = [{ ...resource, suffix: "", tag: kind }];
  if (kind === "key") {
    variants.push({ ...resource, path: path.slice(0, -"/{key}".length), suffix: "ByQuery", tag: kind });
  }
  if (kind !== "key" && kind !== "data") return variants;
  const perKeyspace = variants.map((variant) => ({
    ...variant,
    path: variant.path.replace("/v1/", "/v1/ks/{keyspace}/"),
    suffix: `${variant.suffix}InKeyspace`,
    tag: "keyspace",
  }));
  return [...variants, ...perKeyspace];
}

export function operationOf(resource: Resource | undefined, method: string): Operation | undefined {
  return resource?.[(method === "HEAD" ? "GET" : method) as Method];
}
