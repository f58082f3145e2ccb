import { adminResources } from "./admin.ts";
import { archiveResources } from "./archives.ts";
import { auditResources } from "./audit.ts";
import { dashboardResources } from "./dashboard.ts";
import { dataResources } from "./data.ts";
import { keyResources } from "./keys.ts";
import { leaseResources } from "./leases.ts";
import type { Method, Operation, Resource } from "./operation.ts";
import { pageResources } from "./pages.ts";
import { floorResources, rebuildResources } from "./rebuild.ts";
import { scrubResources } from "./scrub.ts";
import { snapshotResources } from "./snapshots.ts";
import { standbyResources } from "./standby.ts";
import { tokenResources } from "./tokens.ts";

/**
 * `key` is a single key with its raw value; `data` is several keys in JSON. Reads need `read` access, writes
 * to either of these kinds need `write` access, and all other changes need `admin` access.
 */
export type Kind = "key" | "data" | "admin" | "page";

const kinds: Readonly<Record<Kind, Readonly<Record<string, Resource>>>> = {
  key: keyResources,
  data: {
    ...dataResources,
    ...leaseResources,
    ...snapshotResources,
    ...standbyResources,
    ...floorResources,
    ...auditResources,
  },
  admin: {
    ...adminResources,
    ...tokenResources,
    ...rebuildResources,
    ...archiveResources,
    ...scrubResources,
  },
  page: { ...pageResources, ...dashboardResources },
};

/** Resources that have a handler in routes.ts. The others are forwarded to placement. */
export type HandledName =
  | keyof typeof keyResources
  | keyof typeof dataResources
  | keyof typeof leaseResources
  | keyof typeof snapshotResources
  | keyof typeof standbyResources
  | keyof typeof floorResources
  | keyof typeof auditResources
  | keyof typeof dashboardResources
  | keyof typeof pageResources;
export type ResourceName =
  | HandledName
  | keyof typeof adminResources
  | keyof typeof tokenResources
  | keyof typeof rebuildResources
  | keyof typeof archiveResources
  | keyof typeof scrubResources;

/** A resource with the properties that are derived from its table. */
export interface Registered extends Resource {
  readonly kind: Kind;
  /** The resource's methods, including HEAD. */
  readonly methods: readonly string[];
}

const order: readonly Method[] = ["GET", "PUT", "DELETE", "POST", "PATCH"];

/** All resources. Routes, `Allow` headers, parameter checks and the OpenAPI document derive from them. */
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

/** Adds the `timeout` parameter to every operation that can wait for another node. */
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
  if ((kind !== "key" && kind !== "data") || resource.isClusterWide === true) return variants;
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
