import { resolve } from "node:path";
import { isUrl } from "#backup";
import { keyspace } from "../../args/flags.ts";
import type { Context } from "../../command.ts";

/** A keyspace that was set for other commands limits a backup too, which is easy to overlook. */
export function noteImplicitKeyspace({ values, io }: Context): void {
  const name = values.get(keyspace);
  const source = values.source(keyspace);
  if (name === undefined || source === "flag") return;
  const cause = source === "environment" ? "KVORUM_KEYSPACE is set" : "the configuration file names it";
  io.err(`kvorum: warning: backing up only keyspace ${name}, because ${cause}\n`);
}

/** An archive's location for the cluster, whose users have other working directories. */
export function absoluteLocation(location: string): string {
  return isUrl(location) ? location : resolve(location);
}
