import { resolve } from "node:path";
import { isUrl } from "#backup";
import { keyspace } from "../../args/flags.ts";
import type { Context } from "../../command.ts";

/** Only the flag narrows a backup. A variable or a file names the keyspace of the other commands. */
export function flaggedKeyspace({ values }: Context): string | undefined {
  return values.source(keyspace) === "flag" ? values.get(keyspace) : undefined;
}

/** An archive's location for the cluster, whose users have other working directories. */
export function absoluteLocation(location: string): string {
  return isUrl(location) ? location : resolve(location);
}
