/**
 * The edits that introduce added hosts to the rest of a cluster's folder.
 * @module
 */
import { readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { parseTokenLines } from "#proto";
import { decodeText } from "#runtime/text";
import { parseConfigFile } from "../args/config-file.ts";
import * as set from "../args/flags.ts";
import { resolve } from "../args/setting.ts";
import { allFileKeys, type Command } from "../command.ts";
import {
  type Cluster,
  type File,
  type Files,
  httpUrlOf,
  installedTokenFile,
  json,
  natsUrlOf,
  natsUserOf,
  replicatedHostsMin,
} from "./files.ts";
import { exists } from "./folder.ts";
import type { Host } from "./hosts.ts";
import { withNatsUsers } from "./nats-config.ts";

export interface Additions {
  readonly files: Files;
  /** The configurations that have no list of users to extend. */
  readonly unchanged: readonly string[];
}

/**
 * Checks the settings and the tokens that added hosts inherit from the first host. A mistake would otherwise
 * be copied to each of them, and be found only when they are installed.
 * @throws Error that names the invalid file, and quotes no token
 */
export function checkInherited(dir: string, cluster: Cluster, commands: readonly Command[]): void {
  const [first] = cluster.hosts;
  if (first === undefined) return;
  const path = join(dir, first.path, "kvorum.json");
  const sources = { flags: new Map(), environment: {}, file: parseConfigFile(path, readFileSync(path)) };
  const settings = commands.find(({ name }) => name === "node")?.settings ?? [];
  if (resolve(settings, sources, allFileKeys(commands)).get(set.tokenFile) !== installedTokenFile) return;
  const lines = parseTokenLines(cluster.tokens);
  if (typeof lines === "string") throw new Error(`${join(dir, first.path, "tokens")}: ${lines}`);
}

/**
 * Whether the added hosts are to raise the replicas of each key from 1 to 3. That is so if `init` has chosen
 * one replica for lack of hosts, and no host has raised them or is configured not to.
 */
export function raisesReplicas({ hosts }: Cluster, added: readonly Host[]): boolean {
  if (hosts.length + added.length < replicatedHostsMin) return false;
  if (hosts.some(({ keys }) => "raise_replicas" in keys)) return false;
  const founder = hosts.find(({ keys }) => "bootstrap_expect" in keys);
  return Number(founder?.keys["bootstrap_expect"] ?? hosts.length) < replicatedHostsMin;
}

/**
 * The files are edited, not generated again, so that an operator's changes stay. No route is added, because
 * an added NATS server opens its own.
 * @param zone - the zone of the added hosts
 * @throws Error that names an invalid file
 */
export function planAdditions(
  dir: string,
  cluster: Cluster,
  added: readonly Host[],
  zone: string | undefined,
): Additions {
  const files: Record<string, File> = {};
  const unchanged: string[] = [];
  const edit = (path: string, text: string): void => {
    files[path] = { text, mode: statSync(join(dir, path)).mode & 0o777 };
  };
  /** @param alsoIn - lists that get the URLs too, if the file has them */
  const addUrls = (
    path: string,
    key: string,
    urlOf: (host: string) => string,
    alsoIn: string[] = [],
  ): void => {
    const { keys } = parseConfigFile(join(dir, path), readFileSync(join(dir, path)));
    const lists = [key, ...alsoIn.filter((name) => name in keys)].map((name) => {
      const listed = [keys[name] ?? []].flat().flatMap((urls) => String(urls).split(/\s*,\s*/));
      return [name, [...new Set([...listed, ...added.map(({ host }) => urlOf(host))])]];
    });
    edit(path, json({ ...keys, ...Object.fromEntries(lists) }));
  };
  if (exists(join(dir, "admin.json"))) addUrls("admin.json", "url", httpUrlOf);
  for (const { path, zone: own } of cluster.hosts) {
    addUrls(
      `${path}/kvorum.json`,
      "nats",
      natsUrlOf,
      own !== undefined && own === zone ? ["nats_prefer"] : [],
    );
    const file = join(dir, path, "nats-server.conf");
    const saved = decodeText(file, readFileSync(file), /#/);
    const text = withNatsUsers(saved, cluster.name, added.map(natsUserOf));
    if (text === undefined) unchanged.push(file);
    else edit(`${path}/nats-server.conf`, `${text}\n`);
  }
  return { files, unchanged };
}
