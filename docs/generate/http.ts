/** The HTTP reference and `openapi.json`, from the document that a node serves. @module */
import { packageVersion } from "#node/config";
import { openApi } from "#router/http";
import { anchorOf, code, codeList, page, table } from "./markdown.ts";

/** The parts of OpenAPI and JSON Schema that the page shows. */
interface Schema {
  readonly $ref?: string;
  readonly description?: string;
  readonly type?: string | readonly string[];
  readonly enum?: readonly unknown[];
  readonly items?: Schema;
  readonly oneOf?: readonly Schema[];
  readonly anyOf?: readonly Schema[];
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly required?: readonly string[];
}

interface Parameter {
  readonly $ref?: string;
  readonly name?: string;
  readonly in?: string;
  readonly description?: string;
  readonly schema?: Schema;
}

interface Body {
  readonly $ref?: string;
  readonly content?: Readonly<Record<string, { readonly schema?: Schema }>>;
  readonly "x-alternatives"?: Body["content"];
}

interface Operation {
  readonly summary: string;
  readonly tags: readonly string[];
  readonly parameters: readonly Parameter[];
  readonly requestBody?: Body;
  readonly responses: Readonly<Record<string, Body>>;
}

type Document = {
  readonly tags: readonly { readonly name: string; readonly description: string }[];
  readonly paths: Readonly<Record<string, Readonly<Record<string, Operation>>>>;
  readonly components: {
    readonly parameters: Readonly<Record<string, Parameter>>;
    readonly headers: Readonly<Record<string, Parameter>>;
    readonly responses: Readonly<Record<string, Body>>;
    readonly schemas: Readonly<Record<string, Schema>>;
  };
};

const api = openApi(packageVersion()) as Document;
const { components } = api;

/** The document with one line per operation or component, which keeps diffs readable and the file short. */
export function openApiJson(): string {
  const format = (value: unknown, depth: number): string => {
    if (depth === 3 || typeof value !== "object" || value === null || Array.isArray(value))
      return JSON.stringify(value);
    const fields = Object.entries(value).map(
      ([name, field]) => `${"  ".repeat(depth + 1)}${JSON.stringify(name)}: ${format(field, depth + 1)}`,
    );
    return `{\n${fields.join(",\n")}\n${"  ".repeat(depth)}}`;
  };
  return `${format(JSON.parse(JSON.stringify(api)), 0)}\n`;
}

export function httpPage(): string {
  return page("HTTP API reference", [
    "Every node and stateless router serves this API. [openapi.json](openapi.json) is the complete specification, with " +
      "examples and the errors of each operation. A running node serves it at `/openapi.json`, and an interactive version at `/docs`.",
    "See also [error codes](errors.md), [consistency](consistency.md), [limits](limits.md) and " +
      "[authentication](../guides/security.md#http). [Other languages](../guides/other-languages.md) shows a small client.",
    "## Generated clients",
    "`openapi-typescript` with `openapi-fetch` is tested. That client sends and parses JSON, so a value of text or " +
      "bytes needs `bodySerializer: (body) => body` with a `Content-Type`, and `parseAs` when it is read. A value that is " +
      'read has the type `string`, so read JSON with `parseAs: "text"` and `JSON.parse`. A watch needs ' +
      '`parseAs: "stream"`, and a page of events needs `Accept: application/json`.',
    "The document lists three kinds of response under `x-alternatives`, which generators ignore: a stream that " +
      "`Accept` selects in place of JSON, the page of a scan with a `delimiter`, and the [Preview](#preview) of a dry run.",
    "## Operations",
    "The tables omit `HEAD`, which returns the headers of the corresponding `GET`.",
    ...api.tags.flatMap(({ name, description }) => [
      `### ${description}`,
      name === "keyspace" ? pathList(name) : operationsTable(name),
    ]),
    "## Parameters and request headers",
    table(
      ["name", "in", "type", "description"],
      Object.values(components.parameters).map((parameter) => [
        code(parameter.name ?? ""),
        parameter.in ?? "",
        typeOf(parameter.schema ?? {}),
        parameter.description ?? "",
      ]),
    ),
    "## Response headers",
    table(
      ["name", "description"],
      Object.entries(components.headers).map(([name, { description = "" }]) => [code(name), description]),
    ),
    "## Objects",
    "Required fields are in bold.",
    ...Object.entries(components.schemas).flatMap(([name, schema]) => [
      `### ${name}`,
      ...schemaBlocks(schema),
    ]),
  ]);
}

/** For routes that differ from others only in their path. */
function pathList(tag: string): string {
  const paths = Object.entries(api.paths).filter(([, item]) => operationsOf(item, tag).length > 0);
  return `${codeList(paths.map(([path]) => path))}.`;
}

function operationsOf(item: Readonly<Record<string, Operation>>, tag: string): [string, Operation][] {
  return Object.entries(item).filter(
    ([method, { tags }]) => !["parameters", "head"].includes(method) && tags.includes(tag),
  );
}

function operationsTable(tag: string): string {
  const rows = Object.entries(api.paths).flatMap(([path, item]) =>
    operationsOf(item, tag).map(([method, { summary, parameters, requestBody, responses }]) => [
      code(`${method.toUpperCase()} ${path}`),
      summary,
      codeList(parameters.map(parameterName)),
      bodyTypes(requestBody),
      Object.entries(responses)
        .filter(([status]) => Number(status) < 400)
        .map(([status, body]) => `${status} ${bodyTypes(body)}`.trim())
        .join("; "),
    ]),
  );
  return table(["request", "purpose", "parameters", "body", "success"], rows);
}

/** Parameters of one name can differ by route, so a component has a name of its own. */
function parameterName({ name, $ref = "" }: Parameter): string {
  return name ?? components.parameters[nameOf($ref)]?.name ?? "";
}

function bodyTypes(body: Body | undefined): string {
  const found = body?.$ref === undefined ? body : components.responses[nameOf(body.$ref)];
  const bodies = [found?.content, found?.["x-alternatives"]].flatMap((content) =>
    Object.entries(content ?? {}),
  );
  const types = bodies.map(([mediaType, { schema }]) =>
    JSON.stringify(schema ?? {}).includes("$ref") ? shapeOf(schema ?? {}) : code(mediaType),
  );
  return [...new Set(types)].join(" or ");
}

/** The type of a body. An object without a name is shown with its fields. */
function shapeOf(schema: Schema): string {
  if (schema.properties === undefined) return typeOf(schema);
  const fields = Object.entries(schema.properties).map(([name, field]) => `${code(name)}: ${typeOf(field)}`);
  return `{ ${fields.join(", ")} }`;
}

function schemaBlocks(schema: Schema): string[] {
  const description = schema.description === undefined ? [] : [schema.description];
  const rows = fieldRows(schema, "");
  return [
    ...description,
    rows.length === 0 ? `Type: ${typeOf(schema)}.` : table(["field", "type", "description"], rows),
  ];
}

/** Lists the fields of an object, including those of nested objects that have no name of their own. */
function fieldRows(schema: Schema, prefix: string): string[][] {
  if (schema.items !== undefined) return fieldRows(schema.items, prefix.replace(/\.?$/, "[]."));
  return Object.entries(schema.properties ?? {}).flatMap(([name, field]) => {
    const path = code(prefix + name);
    return [
      [schema.required?.includes(name) ? `**${path}**` : path, typeOf(field), field.description ?? ""],
      ...fieldRows(field, `${prefix}${name}.`),
    ];
  });
}

function typeOf(schema: Schema): string {
  if (schema.$ref !== undefined) return `[${nameOf(schema.$ref)}](#${anchorOf(nameOf(schema.$ref))})`;
  if (schema.enum !== undefined) return codeList(schema.enum.map(String));
  if (schema.items !== undefined) return `array of ${typeOf(schema.items)}`;
  const choices = (schema.oneOf ?? schema.anyOf)?.map(typeOf);
  return [schema.type ?? choices ?? "any"].flat().join(" or ");
}

function nameOf(ref: string): string {
  return ref.slice(ref.lastIndexOf("/") + 1);
}
