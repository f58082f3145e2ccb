import { apiSchemas, defaultSettings, errorCodes, type SchemaName } from "#proto";
import type { ResponseBody } from "./operation.ts";
import {
  pathKinds,
  type QueryKind,
  type QueryName,
  queryKinds,
  repeatsMax,
  requestHeaders,
  responseHeaders,
  sentName,
} from "./parameters.ts";

export type Json = Readonly<Record<string, unknown>>;

/** The document's `components`, except `responses`, which are collected from the operations. */
export function components(): Json {
  return {
    securitySchemes: { token: { type: "http", scheme: "bearer" } },
    parameters: {
      ...mapped(queryKinds, queryParameter),
      Accept: acceptEvents,
      ...mapped(requestHeaders, (description, name) => ({ name, in: "header", description, schema: text })),
      ...Object.fromEntries(
        Object.entries(pathKinds).map(([name, { type, ...more }]) => [
          `path.${name}`,
          { name, in: "path", required: true, ...more, schema: { type } },
        ]),
      ),
    },
    headers: mapped(responseHeaders, (description) => ({ description, schema: text })),
    schemas: { ...apiSchemas, Settings: settings(), SettingsChange: settingsChange(), Problem: problem() },
  };
}

const text: Json = { type: "string" };

const acceptEvents: Json = {
  name: "Accept",
  in: "header",
  description: "Selects a page or a stream of events. A request without it gets the stream",
  schema: { type: "string", enum: ["application/json", "text/event-stream"] },
};

function queryParameter(spec: QueryKind, name: string): Json {
  const { description, example } = spec;
  const needed = example === undefined ? {} : { required: true, example };
  return { name: sentName(name), in: "query", description, ...needed, schema: schemaOfKind(spec) };
}

/** Describes a query parameter that may be repeated. */
export function repeatedParameter(name: QueryName): Json {
  const kind = queryKinds[name];
  const schema = { type: "array", maxItems: repeatsMax, items: schemaOfKind(kind) };
  return { name, in: "query", description: kind.description, schema };
}

function schemaOfKind(spec: QueryKind): Json {
  switch (spec.kind) {
    case "choice":
      return { type: "string", enum: spec.choices };
    case "integer":
      return { type: "integer", minimum: spec.min, maximum: spec.max };
    case "boolean":
      return { type: "boolean", default: false };
    case "duration":
      return { type: "string", pattern: "^\\d+(ms|s|m|h|d)$" };
    default:
      return text;
  }
}

/** The schema of this build's cluster settings, with their defaults. */
function settings(): Json {
  const properties = mapped(defaultSettings, (value) => ({ ...settingType(value), default: value }));
  return { ...apiSchemas.Settings, properties };
}

/** A change has no defaults, with which a generated client would require or send every setting. */
function settingsChange(): Json {
  const properties = mapped(defaultSettings, settingType);
  return { ...apiSchemas.Settings, description: "The cluster settings to change, by name", properties };
}

function settingType(value: unknown): Json {
  return { type: typeof value === "boolean" ? "boolean" : "integer" };
}

function problem(): Json {
  const { properties, ...rest } = apiSchemas.Problem;
  return {
    ...rest,
    properties: { ...properties, code: { ...properties.code, enum: Object.keys(errorCodes) } },
  };
}

/**
 * An OpenAPI `content` object: schemas by media type.
 * @param formats - the media types of structured bodies
 */
export function contentOf(
  bodies: readonly ResponseBody[],
  formats: readonly string[] = ["application/json"],
): Json {
  const found: Record<string, { schema: Json }> = {};
  for (const body of bodies) {
    const own = mediaTypeOf(body);
    for (const type of own === undefined ? formats : typesOf(own)) {
      const other = found[type];
      found[type] = {
        schema: other === undefined ? schemaOf(body) : { anyOf: [other.schema, schemaOf(body)] },
      };
    }
  }
  return found;
}

/** Interactive documentation offers a text field for the body only if `text/plain` is listed explicitly. */
function typesOf(type: string): readonly string[] {
  return type === "*/*" ? ["text/plain", type] : [type];
}

/** A request accepts more than the response of the same name has: any JSON value, or only some settings. */
export function requestContentOf(body: SchemaName, formats: readonly string[] | undefined): Json {
  if (body === "Settings") return { "application/json": { schema: ref("schemas", "SettingsChange") } };
  const content = contentOf([body], formats);
  if (body !== "Value") return content;
  const binary = { schema: { type: "string", format: "binary" } };
  // This admits any value, as `{}` does. For `{}`, openapi-python-client writes code that fails on every
  // body.
  const anyJson = { schema: { allOf: [{}] } };
  return { ...content, "application/octet-stream": binary, "application/json": anyJson };
}

/** @returns undefined for a structured body */
export function mediaTypeOf(body: ResponseBody): string | undefined {
  const schema = apiSchemas[itemOf(body)];
  return "contentMediaType" in schema ? schema.contentMediaType : undefined;
}

function schemaOf(body: ResponseBody): Json {
  if (!isList(body)) return ref("schemas", body);
  return {
    type: "object",
    required: ["items", "cursor"],
    properties: {
      items: { type: "array", items: ref("schemas", itemOf(body)) },
      cursor: {
        description: "The cursor of the next page, or null on the last page",
        type: ["string", "null"],
      },
    },
  };
}

export function isList(body: ResponseBody): boolean {
  return body.endsWith("[]");
}

export function itemOf(body: ResponseBody): SchemaName {
  return body.replace("[]", "") as SchemaName;
}

export function ref(kind: "parameters" | "headers" | "responses" | "schemas", name: string): Json {
  return { $ref: `#/components/${kind}/${name}` };
}

function mapped<Value>(table: object, make: (value: Value, name: string) => Json): Json {
  return Object.fromEntries(Object.entries(table).map(([name, value]) => [name, make(value, name)]));
}
