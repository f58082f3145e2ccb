import { apiSchemas, type Code, errorCodes, type SchemaName } from "#proto";
import { commonCodes } from "./codes.ts";
import { contentOf, isList, itemOf, type Json, mediaTypeOf, ref } from "./openapi-parts.ts";
import type { ResponseBody } from "./operation.ts";
import type { ResponseHeader } from "./parameters.ts";

/** Headers that accompany a response body, in addition to those of every response. */
const headersOf: Readonly<Partial<Record<SchemaName, readonly ResponseHeader[]>>> = {
  Value: ["ETag", "Kvorum-Expires", "Kvorum-Lease", "Kvorum-Staleness-Ms", "Kvorum-Saturated"],
  KeyCount: ["Kvorum-Staleness-Ms", "Kvorum-Shard-Count"],
  ScannedItem: ["Kvorum-Staleness-Ms", "Kvorum-Shard-Count", "Kvorum-Multiplex", "Kvorum-Saturated"],
  Written: ["ETag", "Idempotent-Replay"],
  Deleted: ["Idempotent-Replay"],
  Counted: ["ETag", "Idempotent-Replay"],
  BatchResults: ["Idempotent-Replay", "Kvorum-Shard-Count"],
  TransactionResults: ["Idempotent-Replay"],
  Status: ["Kvorum-Cluster", "Kvorum-Pad"],
  GrantedLease: ["Location"],
  Begun: ["Location", "Idempotent-Replay"],
  Plan: ["Location", "Idempotent-Replay"],
};

/** Collects the document's responses. Identical ones are stored once and referenced. */
export class Responses {
  readonly #found: Record<string, Json> = {};

  get all(): Json {
    return this.#found;
  }

  /** @param success - the possible bodies, or null for none */
  success(
    success: ResponseBody | readonly ResponseBody[] | null,
    formats: readonly string[] | undefined,
  ): Json {
    const bodies = success === null ? [] : [success].flat();
    const usual = bodies.filter((body) => selectorOf(body) === undefined);
    const listed = usual.length > 0 ? usual : bodies;
    const alternatives = bodies.filter((body) => !listed.includes(body));
    const descriptions = [
      ...listed.map(describe),
      ...alternatives.map((body) => `with \`${selectorOf(body)}\`: ${describe(body)}`),
    ];
    const [first] = bodies;
    const headers = first === undefined ? (["ETag"] as const) : (headersOf[itemOf(first)] ?? []);
    return this.#add(bodies.map((body) => body.replace("[]", ".page")).join(".") || "Unchanged", {
      description: descriptions.join("; or ") || "The key's revision matches If-None-Match",
      headers: headerRefs(
        "Kvorum-Request-Id",
        "Kvorum-Served-By",
        "Kvorum-Shard",
        "Server-Timing",
        ...headers,
      ),
      ...(first === undefined ? {} : { content: contentOf(listed, formats) }),
      ...(alternatives.length === 0 ? {} : { "x-alternatives": contentOf(alternatives) }),
    });
  }

  /** Error responses by status code. `default` covers the errors that any request can get. */
  errors(codes: ReadonlySet<Code>): Json {
    const own = [...codes].filter((code) => !commonCodes.includes(code)).sort();
    const statuses = new Set(own.map((code) => errorCodes[code].status));
    const refs = [...statuses].map((status) => [
      status,
      this.#error(own.filter((code) => errorCodes[code].status === status)),
    ]);
    return { ...Object.fromEntries(refs), default: this.#error(commonCodes) };
  }

  #error(codes: readonly Code[]): Json {
    const isRetryable = codes.some((code) => errorCodes[code].retryable);
    return this.#add(codes === commonCodes ? "default" : codes.join("."), {
      description: `\`${codes.join("`, `")}\``,
      headers: isRetryable ? headerRefs("Kvorum-Code", "Retry-After") : headerRefs("Kvorum-Code"),
      content: { "application/problem+json": { schema: ref("schemas", "Problem") } },
    });
  }

  #add(name: string, response: Json): Json {
    this.#found[name] = response;
    return ref("responses", name);
  }
}

/**
 * What a request passes to get this body in place of the usual JSON. A response names such bodies under
 * `x-alternatives`, because generators merge all of `content` into one union, in which no field of the usual
 * JSON would be accessible.
 */
function selectorOf(body: ResponseBody): string | undefined {
  if (body === "Preview") return "dry_run=true";
  if (body === "LevelItem[]") return "delimiter";
  const type = mediaTypeOf(body);
  return type === undefined ? undefined : `Accept: ${type}`;
}

function describe(body: ResponseBody): string {
  const name = itemOf(body);
  const { description = name } = apiSchemas[name] as { readonly description?: string };
  return isList(body) ? `A page of items. ${description}` : description;
}

function headerRefs(...names: readonly ResponseHeader[]): Json {
  return Object.fromEntries(names.map((name) => [name, ref("headers", name)]));
}
