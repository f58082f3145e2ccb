/** Reads and writes a cluster's folder. @module */
import {
  lstatSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { tokenComment } from "#proto";
import { decodePem, decodeText } from "#runtime";
import { parseConfigFile } from "../../args/config-file.ts";
import * as set from "../../args/flags.ts";
import { resolve } from "../../args/setting.ts";
import { routeSecretOf } from "../server/nats-config.ts";
import { authorityProblem } from "./certificates.ts";
import type { Cluster, Files } from "./files.ts";
import { type Host, parseHost } from "./hosts.ts";

/**
 * Only the first hosts may found a cluster. Added hosts that could would found a second one if they were cut
 * off.
 */
const foundingKeys = ["bootstrap", "bootstrap_expect", "shards", "replicas", "partition", "history"];

/**
 * Creates the files' top-level folders in `parent`: all of them, or after an error none.
 * @throws Error if one exists, or if a write fails
 */
export function createFolders(parent: string, files: Files): void {
  const names = [...new Set(Object.keys(files).map((path) => path.split("/")[0] ?? ""))];
  const staging = mkdtempSync(join(parent, ".kvorum-init-"));
  const created: string[] = [];
  try {
    for (const [path, { text, mode }] of Object.entries(files)) {
      mkdirSync(dirname(join(staging, path)), { recursive: true, mode: 0o700 });
      writeFileSync(join(staging, path), text, { mode, flush: true });
    }
    for (const name of names) {
      const target = join(parent, name);
      if (exists(target)) throw new Error(`${target} already exists`);
      renameSync(join(staging, name), target);
      created.push(target);
    }
  } catch (error) {
    for (const target of created) rmSync(target, { recursive: true });
    throw error;
  } finally {
    rmSync(staging, { recursive: true });
  }
}

export function exists(path: string): boolean {
  return lstatSync(path, { throwIfNoEntry: false }) !== undefined;
}

/**
 * Reads the cluster from its folder. The host with the lowest ID supplies the settings and the tokens, so
 * that an operator's edits carry over to new hosts.
 * @throws Error that names the missing or invalid file, and quotes no secret
 */
export function readCluster(dir: string): Cluster {
  const hosts = readdirSync(join(dir, "hosts"), { withFileTypes: true })
    .filter((entry) => !entry.isFile() && !entry.name.startsWith("."))
    .map(({ name }) => readHost(join(dir, "hosts", name), name))
    .sort((a, b) => a.nodeId - b.nodeId);
  const [first] = hosts;
  if (first === undefined) throw new Error(`${join(dir, "hosts")} has no host`);
  const pem = (name: string): string => decodePem(join(dir, name), readFileSync(join(dir, name)));
  const authority = { cert: pem("ca.pem"), key: pem("ca.key") };
  const problem = authorityProblem(authority);
  if (problem !== undefined) throw new Error(`ca.pem and ca.key in ${dir}: ${problem}`);
  const [natsFile, tokenFile] = [join(first.folder, "nats-server.conf"), join(first.folder, "tokens")];
  const routeSecret = routeSecretOf(decodeText(natsFile, readFileSync(natsFile)));
  if (routeSecret === undefined) throw new Error(`${natsFile} has no password for the user "server"`);
  return {
    name: first.cluster,
    authority,
    routeSecret,
    tokens: `${decodeText(tokenFile, readFileSync(tokenFile), tokenComment).trimEnd()}\n`,
    settings: Object.fromEntries(Object.entries(first.keys).filter(([key]) => !foundingKeys.includes(key))),
    hosts,
  };
}

interface SavedHost extends Host {
  readonly folder: string;
  readonly cluster: string;
  readonly keys: Readonly<Record<string, unknown>>;
}

function readHost(folder: string, name: string): SavedHost {
  const path = join(folder, "kvorum.json");
  const file = parseConfigFile(path, readFileSync(path));
  const sources = { flags: new Map(), environment: {}, file };
  const values = resolve([set.cluster, set.nodeId, set.hostNodes], sources, Object.keys(file.keys));
  const [cluster, nodeId] = [values.get(set.cluster), values.get(set.nodeId)];
  if (cluster === undefined || nodeId === undefined) throw new Error(`${path} lacks "cluster" or "node_id"`);
  return {
    host: parseHost(name),
    nodeId,
    nodes: values.get(set.hostNodes, 1),
    folder,
    cluster,
    keys: file.keys,
  };
}
