import type { Key } from "../base/types.ts";
import { textOf } from "../values/bytes.ts";

/** A whole key and its keyspace. */
export interface Located {
  readonly keyspace: string;
  readonly key: Key;
}

export function idOf({ keyspace, key }: Located): string {
  return `${keyspace}/${textOf(key)}`;
}
