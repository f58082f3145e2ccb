import { decode, encode, FieldReader, ProtocolError } from "./msgpack.ts";

/**
 * Declarative codecs for records and messages. One declaration gives a record's type, its encoder and its
 * decoder.
 *
 * A record is encoded as a MessagePack array of its fields in declaration order. Names are not encoded: a
 * field may be renamed, but never moved or removed. A decoder ignores extra trailing fields, so a new
 * optional field goes last.
 *
 * A schema maps type names to declarations:
 * - `{ id: "positive", reason: "string" }` is a record.
 * - `["hash", "range"]` is an enum. It may also be written in place of a field's type.
 * - `{ tag: "kind", variants: { … } }` is a union of records. The variant's name is encoded as the first
 *   field.
 * - A `Field` is a hand-written codec.
 *
 * A field's type is the name of a primitive or of a declaration, with these modifiers:
 * - `"T[]"`: a list.
 * - `"T?"`: optional. An absent value is written as null; null and a missing trailing field are read as
 *   absent.
 * - `"T | undefined"`: like `"T?"`, but the caller may also set the property to undefined.
 * - `"trailing T"`, for an optional T: an absent value is written only if a later field is.
 * - `"...T"`: the fields of record T are inlined into the enclosing array.
 *
 * Types are named by strings because `isolatedDeclarations` can only export the type of a literal.
 * @module
 */

/** The codec of one element of a record's array. */
export interface Field<T> {
  /** @returns a value that MessagePack can encode */
  write(value: T): unknown;
  /**
   * Consumes one field.
   * @throws ProtocolError
   */
  read(reader: FieldReader): T;
}

interface Primitives {
  /** A safe integer. */
  int: number;
  /** A safe integer >= 0. */
  uint: number;
  /** A safe integer >= 1. */
  positive: number;
  /** A finite number. */
  number: number;
  boolean: boolean;
  /** An optional property that is either `true` or absent. An absent flag is written as false. */
  flag: true | undefined;
  string: string;
  /** Decoded as a copy. */
  bytes: Uint8Array;
  /** A map whose values are not validated. */
  object: Readonly<Record<string, unknown>>;
  unknown: unknown;
}

/** Creates a field whose value MessagePack encodes as it is. */
export function scalar<T>(read: (reader: FieldReader) => T): Field<T> {
  return { write: (value) => value, read };
}

const primitives: { readonly [N in keyof Primitives]: Field<Primitives[N]> } = {
  int: scalar((r) => r.integer(Number.MIN_SAFE_INTEGER)),
  uint: scalar((r) => r.integer()),
  positive: scalar((r) => r.integer(1)),
  number: scalar((r) => r.number()),
  boolean: scalar((r) => r.boolean()),
  flag: { write: (value) => value ?? false, read: (r) => r.optional(() => r.boolean()) || undefined },
  string: scalar((r) => r.text()),
  bytes: scalar((r) => r.bytes().slice()),
  object: scalar((r) => r.record()),
  unknown: scalar((r) => r.any()),
};

type Enum = readonly string[];
type Fields = Readonly<Record<string, string | Enum>>;
type Union = { readonly tag: string; readonly variants: Readonly<Record<string, Fields>> };
type Declaration = Enum | Fields | Union | Field<unknown>;
type Schema = Readonly<Record<string, Declaration>>;

/** The TypeScript type of `T`, which is a type name with modifiers or an enum, in schema `S`. */
export type TypeOf<S, T> = T extends `trailing ${infer Inner}`
  ? TypeOf<S, Inner>
  : T extends `${infer Inner}?` | `${infer Inner} | undefined` | `...${infer Inner}`
    ? TypeOf<S, Inner>
    : T extends `${infer Element}[]`
      ? readonly TypeOf<S, Element>[]
      : T extends keyof Primitives
        ? Primitives[T]
        : Declared<S, T extends keyof S ? S[T] : T extends Enum ? T : never>;

type Declared<S, D> = D extends Enum
  ? D[number]
  : D extends Field<infer T>
    ? T
    : D extends { readonly tag: infer Tag extends string; readonly variants: infer V }
      ? { [N in keyof V]: Flat<{ readonly [_ in Tag]: N } & RecordOf<S, V[N]>> }[keyof V]
      : Flat<RecordOf<S, D>>;

type OrUndefined = `${string} | undefined`;
type Optional = `${string}?` | OrUndefined | "flag" | "trailing flag";
type RecordOf<S, F> = { readonly [K in keyof F as F[K] extends Optional ? never : K]: TypeOf<S, F[K]> } & {
  readonly [K in keyof F as F[K] extends Optional ? K : never]?: F[K] extends OrUndefined
    ? TypeOf<S, F[K]> | undefined
    : Exclude<TypeOf<S, F[K]>, undefined>;
};
type Flat<T> = { [K in keyof T]: T[K] };

/** Encodes and decodes a whole message or row. */
export interface Codec<T> {
  readonly encode: (value: T) => Uint8Array;
  /** @throws ProtocolError if the bytes do not match the declaration */
  readonly decode: (bytes: Uint8Array) => T;
}

/**
 * Builds the codec of a type of `schema`.
 * @throws Error if a declaration names an unknown type
 */
export function codecOf<S extends Schema, const T extends string>(schema: S, type: T): Codec<TypeOf<S, T>> {
  const field = new Compiler(schema).field(type) as Field<TypeOf<S, T>>;
  const label = labelOf(type);
  return {
    encode: (value) => encode(field.write(value)),
    decode: (bytes) => field.read(new FieldReader([decode(bytes)], label)),
  };
}

const optionalSuffix = /(\?| \| undefined)$/;

type Values = Record<string, unknown>;

/** The codec of a record's fields, without the array around them. */
interface Layout {
  write(record: Values, out: unknown[]): unknown[];
  read(reader: FieldReader, record: Values): Values;
}

/** Turns declarations into closures once, so that encoding and decoding parse no type names. */
class Compiler {
  readonly #schema: Schema;
  readonly #layouts = new Map<string, Layout>();

  constructor(schema: Schema) {
    this.#schema = { ...primitives, ...schema };
  }

  field(type: string | Enum): Field<unknown> {
    if (isEnum(type)) return scalar((r) => r.choice(type));
    if (type.startsWith("trailing ")) return trailing(this.field(type.slice("trailing ".length)));
    if (optionalSuffix.test(type)) return optional(this.field(type.replace(optionalSuffix, "")));
    const label = labelOf(type);
    if (type.endsWith("[]")) return list(this.field(type.slice(0, -2)), label);
    const declaration = this.#schema[type];
    if (declaration === undefined) throw new Error(`unknown type ${type}`);
    if (isEnum(declaration)) return this.field(declaration);
    if (isField(declaration)) return declaration;
    const layout = this.#layout(type, declaration);
    return {
      write: (record: Values) => withoutOmitted(layout.write(record, [])),
      read: (r) => layout.read(new FieldReader(r.any(), label), {}),
    };
  }

  #layout(type: string, declaration: Fields | Union): Layout {
    const known = this.#layouts.get(type);
    if (known !== undefined) return known;
    // The layout is registered before it is filled in, because a declaration may refer to itself.
    const layout = {} as Layout;
    this.#layouts.set(type, layout);
    return Object.assign(
      layout,
      isUnion(declaration) ? this.#union(type, declaration) : this.#record(declaration),
    );
  }

  #record(fields: Fields): Layout {
    const members = Object.entries(fields).map(([name, type]) => ({ name, ...this.#member(type) }));
    return {
      write: (record, out) => {
        for (const { name, append } of members) append(record[name], out);
        return out;
      },
      read: (reader, record) => {
        for (const { name, read } of members) {
          const value = read(reader);
          if (value !== undefined) record[name] = value;
        }
        return record;
      },
    };
  }

  #member(type: string | Enum): {
    append(value: unknown, out: unknown[]): void;
    read(reader: FieldReader): unknown;
  } {
    if (isEnum(type) || !type.startsWith("...")) {
      const { write, read } = this.field(type);
      return { append: (value, out) => out.push(write(value)), read };
    }
    const inlined = this.#schema[type.slice(3)];
    if (inlined === undefined || isEnum(inlined) || isField(inlined))
      throw new Error(`cannot inline ${type}`);
    const layout = this.#layout(type.slice(3), inlined);
    return { append: (value: Values, out) => layout.write(value, out), read: (r) => layout.read(r, {}) };
  }

  #union(type: string, { tag, variants }: Union): Layout {
    const layouts = new Map(Object.entries(variants).map(([name, fields]) => [name, this.#record(fields)]));
    const variant = (name: string): Layout => {
      const layout = layouts.get(name);
      // The name is truncated because it may come from a peer (R40).
      if (layout === undefined) throw new ProtocolError(`unknown ${labelOf(type)} ${name.slice(0, 64)}`);
      return layout;
    };
    return {
      write: (record, out) => {
        out.push(record[tag]);
        return variant(String(record[tag])).write(record, out);
      },
      read: (reader, record) => {
        const name = reader.text();
        record[tag] = name;
        return variant(name).read(reader, record);
      },
    };
  }
}

function optional({ write, read }: Field<unknown>): Field<unknown> {
  return { write: (value) => (value === undefined ? null : write(value)), read: (r) => r.optional(read) };
}

/** Stands for an absent trailing field until the rest of its record is known. */
class Omitted {
  /** What is written if a later field is. */
  readonly placeholder: unknown;

  constructor(placeholder: unknown) {
    this.placeholder = placeholder;
  }
}

function trailing({ write, read }: Field<unknown>): Field<unknown> {
  const omitted = new Omitted(write(undefined));
  return { write: (value) => (value === undefined ? omitted : write(value)), read };
}

function withoutOmitted(fields: unknown[]): unknown[] {
  while (fields.at(-1) instanceof Omitted) fields.pop();
  for (let at = 0; at < fields.length; at++) {
    const field = fields[at];
    if (field instanceof Omitted) fields[at] = field.placeholder;
  }
  return fields;
}

function list({ write, read }: Field<unknown>, label: string): Field<readonly unknown[]> {
  return {
    write: (values) => values.map((value) => write(value)),
    read: (r) => r.list((element) => read(new FieldReader([element], label))),
  };
}

/** Names a type in error messages: `NodeReport` becomes "node report". */
function labelOf(type: string): string {
  return type.replace(/(?<=[a-z])(?=[A-Z])/g, " ").toLowerCase();
}

function isEnum(declaration: string | Declaration): declaration is Enum {
  return Array.isArray(declaration);
}

function isField(declaration: Declaration): declaration is Field<unknown> {
  return "read" in declaration && typeof declaration.read === "function";
}

function isUnion(declaration: Fields | Union): declaration is Union {
  return typeof declaration.variants === "object" && !Array.isArray(declaration.variants);
}
