import type { Code, SchemaName } from "#proto";
import type { QueryName, RequestHeader } from "./parameters.ts";

/** HEAD is served wherever GET is. */
export type Method = "GET" | "PUT" | "POST" | "PATCH" | "DELETE";

/** One method of one resource. The server's checks and the OpenAPI document are both derived from this. */
export interface Operation {
  /** The OpenAPI `operationId`. It must not change, because generated clients use it. */
  readonly id: string;
  readonly summary: string;
  /** Query parameters. `timeout` is added automatically, except for pages. */
  readonly query?: readonly QueryName[];
  /** The query parameters that may be repeated. */
  readonly repeats?: readonly QueryName[];
  readonly headers?: readonly RequestHeader[];
  readonly body?: SchemaName;
  /** Response bodies by status code; null for none. An array lists alternatives, for example by `Accept`. */
  readonly responses: Readonly<Record<number, ResponseBody | readonly ResponseBody[] | null>>;
  /** Media types of structured request and response bodies. Default: `application/json`. */
  readonly formats?: readonly string[];
  /** Errors specific to this operation. `codes.ts` adds the common ones. */
  readonly codes?: readonly Code[];
  /**
   * Every change under `/v1/admin/` has an audit record with its parameters and body (R84). `stream`: its
   * requests share one record, without their bodies. `data`: another operation is audited too. `none`: a
   * process reports its own state every few seconds, and changes nothing else.
   */
  readonly audit?: "stream" | "data" | "none";
  /** For the admin API: the placement operation to which the request is forwarded. */
  readonly placementOperation?: string;
}

/** A schema name. `Node[]` stands for one page of a list of nodes. */
export type ResponseBody = SchemaName | `${SchemaName}[]`;

export interface Resource extends Readonly<Partial<Record<Method, Operation>>> {
  /** `{key}` takes the rest of the path, slashes included; other names take one segment. */
  readonly path: string;
  /** Whether the resource is accessible without a token. */
  readonly isOpen?: boolean;
  /** Whether a data resource has no variant for each keyspace. */
  readonly isClusterWide?: boolean;
  /** Replaces the limit that its kind has for a body. */
  readonly bodyBytesMax?: number;
}
