import type { ApiType, SchemaName } from "#proto";

/** What a cluster answered, as far as it did: a newer server says more than these types, an older one less. */
export type Answered<Name extends SchemaName> = Partly<ApiType<Name>>;

type Partly<T> = T extends readonly (infer Item)[]
  ? readonly Partly<Item>[]
  : T extends object
    ? { readonly [Name in keyof T]?: Partly<T[Name]> | undefined }
    : T;
