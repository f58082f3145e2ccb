import { readFileSync } from "node:fs";
import { Ajv } from "ajv";
import { describe, expect, it } from "vitest";
import { apiSchemas, type Code, errorCodes, ttlMsMax } from "#proto";
import { errorsPage, errorTexts } from "./error-texts.ts";
import { openApi } from "./openapi.ts";
import { queryKinds } from "./parameters.ts";

const document = openApi("1.2.3");
const text = JSON.stringify(document);
const codes = Object.keys(errorCodes) as Code[];

interface Schema {
  readonly title?: string;
  readonly type?: string | readonly string[];
  readonly enum?: readonly unknown[];
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly items?: Schema;
  readonly anyOf?: readonly Schema[];
  readonly oneOf?: readonly Schema[];
}

/** test/integration/openapi.test.ts checks the document against a running node. */
describe("the OpenAPI document", () => {
  it("has no dangling references", () => {
    const find = (at: unknown, name: string): unknown => (at as Record<string, unknown> | undefined)?.[name];
    for (const [, pointer = ""] of text.matchAll(/"\$ref":"#\/([^"]+)"/g)) {
      expect(pointer.split("/").reduce(find, document as unknown), pointer).toBeDefined();
    }
  });

  it("describes a response whose schema has no description", () => {
    expect(text).not.toContain('undefined"');
  });

  it("gives each operation a unique id", () => {
    const ids = [...text.matchAll(/"operationId":"(\w+)"/g)].map(([, id]) => id);
    expect(ids.length).toBeGreaterThan(80);
    expect(new Set(ids).size).toBe(ids.length);
  });

  it("lists exactly the error codes", () => {
    const { schemas } = document["components"] as { schemas: { Problem: { properties: { code: object } } } };
    expect(schemas.Problem.properties.code).toMatchObject({ enum: codes });
  });

  // test/migration/openapi.check.ts compiles and runs a generated client.
  it("avoids the forms from which generators derive unusable types", () => {
    type Named = Record<string, { content?: object }>;
    const { schemas, responses } = document["components"] as { schemas: Named; responses: Named };
    expect(JSON.stringify(schemas["SettingsChange"])).not.toMatch(/"default":[^{]/);
    for (const [name, { content = {} }] of Object.entries(responses)) {
      const shapes = new Set(Object.values(content).map((media) => JSON.stringify(media)));
      if ("application/json" in content) expect(shapes.size, name).toBe(1);
    }
  });

  it("has no inline type that generators would name like another type", () => {
    const { schemas } = document["components"] as { schemas: Record<string, Schema> };
    const pascal = (name: string): string => name.replace(/(?:^|_)(\w)/g, (_, first) => first.toUpperCase());
    // A generator names an inline object or enum after its parent, and its title or field.
    const inlineNames = (schema: Schema, name: string): string[] => {
      const children = [
        ...Object.entries(schema.properties ?? {}).map(
          ([field, child]) => [pascal(child.title ?? field), child] as const,
        ),
        ...(schema.items === undefined ? [] : [["Item", schema.items] as const]),
        ...(schema.anyOf ?? schema.oneOf ?? []).map((child, i) => [`Type${i}`, child] as const),
      ];
      const isClass = schema.enum !== undefined || [schema.type].flat().includes("object");
      return [
        ...(isClass ? [name] : []),
        ...children.flatMap(([suffix, child]) => inlineNames(child, name + suffix)),
      ];
    };
    const names = Object.entries(schemas).flatMap(([name, schema]) => inlineNames(schema, name));
    expect(names).toContain("ShardHealth");
    expect(names.filter((name, i) => names.indexOf(name) !== i)).toEqual([]);
  });

  it("offers a binary body for the PUT of a key", () => {
    const binary = {
      requestBody: { content: { "application/octet-stream": { schema: { format: "binary" } } } },
    };
    expect(document["paths"]).toMatchObject({ "/v1/kv/{key}": { put: binary } });
  });

  it("keeps the types of clients that were generated from 0.7.0", () => {
    const only = (name: string): object => ({
      content: { "application/json": { schema: { $ref: `#/components/schemas/${name}` } } },
    });
    expect(document["components"]).toMatchObject({
      schemas: { Value: { type: "string" }, Settings: { properties: { replicas: { default: 3 } } } },
      responses: { "Settings.Preview": only("Settings"), "Operation.Preview": only("Operation") },
    });
    expect(document["components"]).not.toHaveProperty("parameters.Accept.required");
  });

  it("is smaller than 365 kB", () => {
    expect(text.length).toBeLessThan(365_000);
    expect(document["info"]).toMatchObject({ version: "1.2.3" });
  });
});

it("the ttl parameter has the same limit as other TTLs", () => {
  expect(queryKinds.ttl.maxMs).toBe(ttlMsMax);
});

describe("schemas", () => {
  it("accept their own examples", () => {
    const ajv = new Ajv({ strict: false, validateFormats: false });
    ajv.addSchema({ $id: "api", components: { schemas: apiSchemas } });
    for (const [name, schema] of Object.entries(apiSchemas)) {
      for (const example of "examples" in schema ? schema.examples : []) {
        const fits = ajv.validate({ $ref: `api#/components/schemas/${name}` }, example);
        expect(fits, `${name}: ${ajv.errorsText()}`).toBe(true);
      }
    }
  });
});

describe("error codes", () => {
  it("docs/reference/errors.md has exactly one section per code", () => {
    const text = readFileSync(new URL("../../../docs/reference/errors.md", import.meta.url), "utf8");
    expect([...text.matchAll(/^## (\w+)$/gm)].map((m) => m[1])).toEqual(codes);
  });

  it("every code has its text, and an anchor on the page that problems link to", () => {
    expect(Object.keys(errorTexts).sort()).toEqual([...codes].sort());
    for (const code of codes) expect(errorsPage()).toContain(`id="${code}"`);
  });
});
