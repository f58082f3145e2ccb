import { Ajv, type AnySchemaObject, type ErrorObject, type ValidateFunction } from "ajv";
import { apiSchemas, isName, parseDurationMs, type SchemaName } from "#proto";
import { Problem } from "../api/problem.ts";

/** The longest allowed drain. */
const timeSpanMsMax = 365 * 86_400_000;

/** Created for the first JSON body, which keeps schema compilation out of start-up. */
let validators: Ajv | undefined;

interface SchemaRef {
  readonly $ref: string;
}

/** Refers to a schema of proto/api, for a route's `schema` option. */
export function schemaRef(name: SchemaName): SchemaRef {
  return { $ref: `api#/components/schemas/${name}` };
}

/** fastify's validator compiler. A validator fails with `bad_parameter`, and names the field. */
export function compileValidator({
  schema,
}: {
  readonly schema: SchemaRef;
}): (value: unknown) => true | { error: Problem } {
  return (value) => {
    validators ??= compile();
    const validate = validators.getSchema(schema.$ref) as ValidateFunction;
    const error = validate(value) ? undefined : validate.errors?.at(-1);
    return error === undefined || { error: new Problem("bad_parameter", describe(error)) };
  };
}

function compile(): Ajv {
  // The meta-schema checks nothing below `components`, and its compilation would block the event loop for
  // several times as long as that of a route's schema.
  const ajv = new Ajv({
    allowUnionTypes: true,
    verbose: true,
    keywords: ["components"],
    meta: false,
    validateSchema: false,
  });
  ajv.addFormat("name", isName);
  ajv.addFormat("time-span", (text) => {
    const ms = parseDurationMs(text);
    return ms !== undefined && ms > 0 && ms <= timeSpanMsMax;
  });
  return ajv.addSchema({ $id: "api", components: { schemas: apiSchemas } });
}

function describe({ instancePath, keyword, message, params, parentSchema }: ErrorObject): string {
  const within = instancePath.split("/").slice(1);
  const field = (...more: string[]): string => `field ${JSON.stringify([...within, ...more].join("."))}`;
  if (keyword === "required") return `${field(params["missingProperty"])}: required`;
  if (keyword === "additionalProperties") {
    const known = Object.keys(parentSchema?.["properties"] ?? {});
    const hint =
      known.length === 0 ? "this route takes no fields" : `unknown; expected one of ${known.join(", ")}`;
    return `${field(params["additionalProperty"].slice(0, 128))}: ${hint}`;
  }
  const what = within.length === 0 ? "the body" : `${field()}:`;
  const wanted = expectationOf(parentSchema);
  return wanted === undefined ? `${what} ${message}` : `${what} must be ${wanted}`;
}

function expectationOf({
  description,
  enum: choices,
  type,
  minimum,
  maximum,
}: AnySchemaObject = {}): string | undefined {
  if (description !== undefined) return description;
  if (choices !== undefined) return `one of ${choices.join(", ")}`;
  return type === "integer" ? `an integer from ${minimum} to ${maximum}` : undefined;
}
