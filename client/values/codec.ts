import { schema as checkSchema, jsonOptions } from "../arguments/arguments.ts";
import { classOf, ignore, kindOf } from "../arguments/check.ts";
import type { Issue } from "../base/errors.ts";
import type { Codec, Json, Value } from "../base/types.ts";
import { isWellFormed, utf8Of } from "./bytes.ts";
import { isJsonType } from "./json-check.ts";
import { encodeAdvice, parse, reject, stringify } from "./json-text.ts";
import { inputOf, type SchemaParts, storedFormOf } from "./stored-form.ts";
import { partAt } from "./structure.ts";

export type { Codec };

/** The interface that schema libraries share: https://standardschema.dev */
export interface StandardSchemaV1<Input = unknown, Output = Input> {
  readonly "~standard": {
    readonly version: 1;
    readonly vendor: string;
    readonly validate: (value: unknown) => Validated<Output> | Promise<Validated<Output>>;
    readonly types?: { readonly input: Input; readonly output: Output } | undefined;
  };
}

type Validated<Output> =
  { readonly value: Output; readonly issues?: undefined } | { readonly issues: readonly Issue[] };

/** The type of the values that a schema returns. */
export type InferOutput<S extends StandardSchemaV1> = NonNullable<S["~standard"]["types"]>["output"];

const textType = "text/plain; charset=utf-8";
const bytesType = "application/octet-stream";
const jsonType = "application/json";

/**
 * UTF-8 text.
 * @throws KvorumError `invalid_value` for a string or bytes that would not round-trip exactly
 */
export const text: Codec<string> = {
  contentType: textType,
  encode: storable,
  decode: textIn,
};

/**
 * Safe integers in decimal text, the format of `increment`.
 * @throws KvorumError `invalid_value` for any other value
 */
export const counter: Codec<number> = {
  contentType: "text/plain",
  encode: (value) =>
    Number.isSafeInteger(value) ? `${value}` : reject("the counter to write is not a safe integer"),
  decode(value) {
    const digits = textIn(value);
    const number = Number(digits);
    const isCounter = Number.isSafeInteger(number) && `${number}` === digits;
    return isCounter ? number : reject("the value read is not a counter");
  },
};

/** Raw bytes, unchanged. */
export const bytes: Codec<Uint8Array> = {
  contentType: bytesType,
  encode: storable,
  decode: (value) => value,
};

/** Options of `json(schema)`. */
export interface JsonOptions<Stored = Record<string, unknown>, Output = never> {
  /**
   * Converts a stored value to the form that the schema expects. It runs on every read, before the schema, so
   * it must leave a current value unchanged. A field that it removes is not kept.
   */
  readonly upgrade?: ((stored: Stored) => unknown) | undefined;
  /**
   * Converts a value to the schema's input, which is stored. A schema that would change its own output, as
   * one that converts cents to euros does, needs this inverse for a write.
   */
  readonly encode?: ((value: Output) => unknown) | undefined;
  /**
   * What `update` does with the stored fields that the schema strips. `keep`, the default: it keeps them.
   * `drop`: it deletes them, as `put` does. Those of the value that you pass are never stored.
   */
  readonly unknownFields?: "keep" | "drop" | undefined;
}

/** All copies of this module share it. It is not enumerable, so `{ ...codec, encode }` is a custom codec. */
const partsKey = Symbol.for("kvorum.schema");

export function schemaOf<T>(codec: Codec<T>): SchemaParts<T> | undefined {
  return (codec as { readonly [partsKey]?: SchemaParts<T> })[partsKey];
}

export const plainJson: Codec<unknown> = {
  contentType: jsonType,
  encode: (value) => stringify(value),
  decode: (value) => parse(textIn(value)),
};

/**
 * JSON values of type `T`, which nothing checks: `kv.at("users/", json<User>())`.
 * @param none - always empty
 * @throws KvorumError `invalid_value` for what is not JSON
 * @privateRemarks A test double that requires a schema would not fit a signature without `none`.
 */
export function json<T = Json>(...none: never[]): Codec<T>;
/**
 * JSON values validated by a Standard Schema (zod, valibot, arktype and others). A read returns the schema's
 * output. A write stores that output, and is rejected if reading it would give another value. `put` replaces
 * the stored value, and `update` keeps the stored fields that the schema strips.
 * @param options - a number is ignored, because `schemas.map(json)` passes an index
 * @throws KvorumError `invalid_value` with the schema's `issues`; `bad_parameter` if `schema` is not a schema
 */
export function json<S extends StandardSchemaV1, Stored = Record<string, unknown>>(
  schema: S,
  options?: JsonOptions<Stored, InferOutput<S>> | number,
): Codec<InferOutput<S>>;
export function json(...given: never[] | [StandardSchemaV1, unknown?]): Codec<unknown> {
  // An undefined schema is a mistake, such as a circular import, and must not switch validation off.
  if (given.length === 0) return plainJson;
  const [schema, options] = given;
  checkSchema(schema, "json: schema", ignore);
  const checked = jsonOptions(options, "json: options", ignore) as JsonOptions<unknown, unknown>;
  const { upgrade, encode, unknownFields } = checked;
  async function validate(input: unknown, when: string, remedy = ""): Promise<unknown> {
    const result = await schema["~standard"].validate(input);
    if (result.issues === undefined) return result.value;
    const { issues } = result;
    const advice = issues.some((issue) => expectsDate(issue, input)) ? dateAdvice : "";
    return reject(`${when}: ${issues.map(issueText).join("; ")}${advice}${remedy}`, { issues });
  }
  // The value to write has the type of the schema's output, which may be no valid input.
  const remedy = encode ? "" : `; ${encodeAdvice}`;
  const parts: SchemaParts<unknown> = {
    schema,
    dropsUnknown: unknownFields === "drop",
    hasUpgrade: upgrade !== undefined,
    async read(encoded) {
      const parsed = parse(encoded);
      const stored = upgrade ? await upgraded(parsed, upgrade) : parsed;
      return { stored, value: await validate(stored, "the value read does not match the schema") };
    },
    check: (encoded) => validate(parse(encoded), "the value to write does not match the schema", remedy),
    invert: (value) => (encode ? inverted(value, encode) : value),
  };
  const codec: Codec<unknown> = {
    contentType: jsonType,
    encode: async (value) => (await storedFormOf(parts, inputOf(parts, value))).encoded,
    decode: async (value) => (await parts.read(textIn(value))).value,
  };
  return Object.defineProperty(codec, partsKey, { value: parts });
}

const dateAdvice = "; a Date is stored as text, so use z.coerce.date()";

function expectsDate(issue: Issue, input: unknown): boolean {
  const field = partAt(input, pathOf(issue));
  return /date/i.test(issue.message) && typeof field === "string" && /^\d+-\d\d-\d\dT/.test(field);
}

async function upgraded(stored: unknown, upgrade: (stored: unknown) => unknown): Promise<unknown> {
  try {
    return await upgrade(stored);
  } catch (cause) {
    return reject(`upgrade rejects the value read: ${cause}`, { cause });
  }
}

function inverted(value: unknown, encode: (value: unknown) => unknown): unknown {
  try {
    return encode(value);
  } catch (cause) {
    return reject(`encode rejects the value to write: ${cause}`, { cause });
  }
}

/**
 * The default codec, which distinguishes text, bytes and JSON by content type. A string that has no UTF-8
 * form is stored as JSON, and stored text that is not UTF-8 is read as bytes, so that neither changes.
 */
export const anyValue: Codec<Value> = {
  contentType: "",
  encode: (value) => encodeAny(value),
  decode(value, contentType) {
    if (isJsonType(contentType)) return parse(textIn(value)) as Json;
    return (contentType.startsWith("text/") ? utf8Of(value) : undefined) ?? value;
  },
};

/** A codec that writes a value which is already encoded, whatever it is given. */
export function encodedAs(value: ReturnType<Codec<Value>["encode"]>, contentType: string): Codec<Value> {
  return { ...anyValue, contentType, encode: () => value };
}

export function contentTypeOf<T>(codec: Codec<T>, value: T): string {
  if (codec.contentType !== "") return codec.contentType ?? bytesType;
  if (isText(value)) return textType;
  return bytesOf(value) === undefined ? jsonType : bytesType;
}

/**
 * Encodes a value for a request.
 * @throws KvorumError `invalid_value`, or what a custom codec throws
 */
export async function encodeValue<T>(codec: Codec<T>, value: T): Promise<string | Uint8Array> {
  if ((codec as Codec<unknown>) === anyValue) return encodeAny(value);
  if ((codec as Codec<unknown>) === plainJson) return stringify(value);
  if (typeof codec.encode !== "function") reject("the codec has no encode method");
  return storable(await codec.encode(value));
}

function encodeAny(value: unknown): string | Uint8Array {
  return isText(value) ? value : (bytesOf(value) ?? stringify(value));
}

/** Only bytes and strings with a UTF-8 form are sent unchanged. */
function storable(value: unknown): string | Uint8Array {
  if (typeof value !== "string")
    return bytesOf(value) ?? reject(`the encoded value must be a string or bytes, not ${kindOf(value)}`);
  return isWellFormed(value) ? value : reject("the text to write has an unpaired surrogate");
}

function isText(value: unknown): value is string {
  return typeof value === "string" && isWellFormed(value);
}

function bytesOf(value: unknown): Uint8Array | undefined {
  if (ArrayBuffer.isView(value)) return new Uint8Array(value.buffer, value.byteOffset, value.byteLength);
  return classOf(value) === "ArrayBuffer" ? new Uint8Array(value as ArrayBuffer) : undefined;
}

export function textIn(value: Uint8Array): string {
  return utf8Of(value) ?? reject("the value read is not UTF-8 text");
}

function pathOf({ path = [] }: Issue): string[] {
  return path.map((part) => String(typeof part === "object" ? part.key : part));
}

function issueText(issue: Issue): string {
  const names = pathOf(issue);
  return names.length === 0 ? issue.message : `${names.join(".")}: ${issue.message}`;
}
