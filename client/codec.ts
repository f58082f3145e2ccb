import { isWellFormed, utf8Of } from "./bytes.ts";
import { type ErrorFacts, type Issue, KvorumError } from "./errors.ts";
import type { Json, Value } from "./types.ts";

/** Converts values of type `T` to and from their stored form. Errors that it throws reach the caller unchanged. */
export interface Codec<T> {
  /** Stored with each value. */
  readonly contentType: string;
  encode(value: T): string | Uint8Array | Promise<string | Uint8Array>;
  /** @param contentType - the content type that the value was stored with, possibly by another client */
  decode(bytes: Uint8Array, contentType: string): T | Promise<T>;
}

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
  | { readonly value: Output; readonly issues?: undefined }
  | { readonly issues: readonly Issue[] };

export type InferOutput<S extends StandardSchemaV1> = NonNullable<S["~standard"]["types"]>["output"];

const textType = "text/plain; charset=utf-8";
const bytesType = "application/octet-stream";
const jsonType = "application/json";

/** UTF-8 text. @throws KvorumError `invalid_value` for a string or bytes that would not round-trip exactly */
export const text: Codec<string> = {
  contentType: textType,
  encode: (value) => (isWellFormed(value) ? value : reject("the text to write has an unpaired surrogate")),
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
  encode: (value) => value,
  decode: (value) => value,
};

/**
 * JSON values validated by a Standard Schema (zod, valibot, arktype and others). A read returns the schema's output. A
 * write first checks that the encoded value could be read back.
 * @throws KvorumError `invalid_value` with the schema's `issues`
 */
export function json<S extends StandardSchemaV1>(schema: S): Codec<InferOutput<S>> {
  async function check(encoded: string, when: string): Promise<InferOutput<S>> {
    const result = await schema["~standard"].validate(parse(encoded));
    if (result.issues === undefined) return result.value as InferOutput<S>;
    return reject(`${when}: ${result.issues.map(issueText).join("; ")}`, { issues: result.issues });
  }
  return {
    contentType: jsonType,
    async encode(value) {
      const encoded = stringify(value);
      await check(encoded, "the value to write does not match the schema");
      return encoded;
    },
    decode: (value) => check(textIn(value), "the value read does not match the schema"),
  };
}

/**
 * The default codec, which distinguishes text, bytes and JSON by content type. A string that has no UTF-8 form is
 * stored as JSON, and stored text that is not UTF-8 is read as bytes, so that neither changes.
 */
export const anyValue: Codec<Value> = {
  contentType: "",
  encode: (value) => (isText(value) ? value : (bytesOf(value) ?? stringify(value))),
  decode(value, contentType) {
    if (/[/+]json\b/.test(contentType)) return parse(textIn(value)) as Json;
    return (contentType.startsWith("text/") ? utf8Of(value) : undefined) ?? value;
  },
};

export function contentTypeOf<T>(codec: Codec<T>, value: T): string {
  if (codec.contentType !== "") return codec.contentType;
  if (isText(value)) return textType;
  return bytesOf(value) === undefined ? jsonType : bytesType;
}

/** Encodes a value for a request. A string from a custom codec must have a UTF-8 form, too. */
export async function encodeValue<T>(codec: Codec<T>, value: T): Promise<string | Uint8Array> {
  const encoded = await codec.encode(value);
  return typeof encoded === "string" ? text.encode(encoded) : encoded;
}

function isText(value: unknown): value is string {
  return typeof value === "string" && isWellFormed(value);
}

/** The name of a built-in class. Unlike `instanceof`, it also holds for objects of another realm, as under Jest. */
function classOf(value: unknown): string {
  return Object.prototype.toString.call(value).slice(8, -1);
}

function bytesOf(value: unknown): Uint8Array | undefined {
  if (ArrayBuffer.isView(value)) return new Uint8Array(value.buffer, value.byteOffset, value.byteLength);
  return classOf(value) === "ArrayBuffer" ? new Uint8Array(value as ArrayBuffer) : undefined;
}

function textIn(value: Uint8Array): string {
  return utf8Of(value) ?? reject("the value read is not UTF-8 text");
}

/** Rejects what `JSON.stringify` would silently turn into `null`, `{}` or an object of indexes. */
function stringify(value: unknown): string {
  const encoded: string | undefined = JSON.stringify(value, (name, field: unknown) => {
    const isLost =
      typeof field === "number"
        ? !Number.isFinite(field)
        : typeof field === "object" &&
          (ArrayBuffer.isView(field) || /^(Map|Set|ArrayBuffer)$/.test(classOf(field)));
    if (!isLost) return field;
    const what = typeof field === "number" ? field : classOf(field);
    return reject(`${what}${name === "" ? "" : ` in the field "${name}"`} cannot be represented in JSON`);
  });
  return encoded ?? reject(`${typeof value} cannot be represented in JSON`);
}

function parse(encoded: string): unknown {
  try {
    // RFC 8259 lets a parser ignore a byte order mark.
    return JSON.parse(encoded.replace(/^\ufeff/, ""));
  } catch (cause) {
    return reject("the value read is not valid JSON", { cause });
  }
}

function reject(message: string, facts?: ErrorFacts): never {
  throw new KvorumError("invalid_value", message, { outcome: "not_applied", ...facts });
}

function issueText({ message, path = [] }: Issue): string {
  const names = path.map((part) => String(typeof part === "object" ? part.key : part));
  return names.length === 0 ? message : `${names.join(".")}: ${message}`;
}
