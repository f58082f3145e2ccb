import type { ApiType, SchemaName } from "#proto";

/** A response with every field optional: an older server omits fields, and a newer one adds some. */
export type Received<Name extends SchemaName> = Partly<ApiType<Name>>;

type Partly<T> = T extends readonly (infer Item)[]
  ? readonly Partly<Item>[]
  : T extends object
    ? { readonly [Name in keyof T]?: Partly<T[Name]> | undefined }
    : T;
