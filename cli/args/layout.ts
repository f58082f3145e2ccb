import { firstLayout, type Layout } from "#node/config";
import * as set from "./flags.ts";
import type { Values } from "./setting.ts";

export type { Layout };

/** The first shards that the settings give a new cluster. */
export function layoutOf(values: Values): Layout {
  return firstLayout({
    partition: values.get(set.partition),
    shards: values.get(set.shards),
    prefersRange: values.get(set.preferRange),
  });
}
