/**
 * Reads and writes a cluster's folder.
 * @module
 */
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
import { parseTokenLines, tokenComment } from "#proto";
import { decodePem, decodeText } from "#runtime/text";
import { certificatesOf } from "#transport";
import { parseConfigFile } from "../args/config-file.ts";
import * as set from "../args/flags.ts";
import { resolve } from "../args/setting.ts";
import { authorityProblem, findAuthority, type KeyedCertificate } from "./certificates.ts";
import { hasPendingChanges } from "./changes.ts";
import {
  type Cluster,
  type Credentials,
  type File,
  type Files,
  type KnownHost,
  plain,
  script,
} from "./files.ts";
import { parseHost } from "./hosts.ts";
import { routeSecretOf } from "./nats-config.ts";
import { deployScript, installScript } from "./scripts.ts";

/**
 * Only the first hosts may found a cluster. Added hosts that could would found a second one if they were cut
 * off.
 */
const foundingKeys = [
  "bootstrap",
  "bootstrap_expect",
  "shards",
  "replicas",
  "partition",
  "prefer_range",
  "history",
  "prefer_history",
  "start_closed",
];

/** A later host would raise the replicas again, after the operator may have lowered them. */
const uninheritedKeys = [...foundingKeys, "raise_replicas"];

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
 * Reads what the clients of another cluster have, from its folder. The tokens of its archive services are
 * omitted, because they belong to its hosts.
 * @throws Error that names the missing or invalid file, and quotes no secret
 */
export function readCredentials(dir: string): Credentials {
  if (!exists(join(dir, "hosts")))
    throw new Error(`--credentials-from: ${dir} is not a folder of kvorum init`);
  if (hasPendingChanges(dir)) throw new Error(`a command in ${dir} was interrupted: run kvorum certs there`);
  const { authority, trusted, tokens } = readCluster(dir);
  const problem = authorityProblem(authority);
  if (problem !== undefined) throw new Error(`the authority in ${dir} cannot issue certificates: ${problem}`);
  const lines = parseTokenLines(tokens);
  if (typeof lines === "string") throw new Error(`the tokens of the first host in ${dir}: ${lines}`);
  // A role whose token was removed or limited gets a new one.
  const tokenOf = (role: string): string | undefined =>
    lines.find(
      ({ level, name = role, keyspace }) => level === role && name === role && keyspace === undefined,
    )?.token;
  const kept = tokens.split("\n").filter((line) => !hasServiceToken(line));
  return { authority, trusted, tokens: kept.join("\n"), tokenOf };
}

/** Whether a line of a token file has the token that `init` writes for an archiver or a replayer. */
function hasServiceToken(line: string): boolean {
  const parsed = parseTokenLines(line);
  if (typeof parsed === "string") return false;
  return parsed.some(
    ({ name, level, keyspace }) =>
      (name === "backup" || name === "standby") &&
      ["read", "backup", "admin"].includes(level) &&
      keyspace === undefined,
  );
}

export function readPem(path: string): string {
  return decodePem(path, readFileSync(path));
}

/** @throws Error unless the file has certificates, all of them intact */
export function readAuthorities(path: string): string {
  const pem = readPem(path);
  if (certificatesOf(pem).length === 0) throw new Error(`${path} has no certificate, or a damaged one`);
  return pem;
}

/** Pairs a key of the folder with its certificate in `ca.pem`. */
export function readAuthority(dir: string, keyName: string): KeyedCertificate {
  const found = findAuthority(readAuthorities(join(dir, "ca.pem")), readPem(join(dir, keyName)));
  if (typeof found === "string") throw new Error(`ca.pem and ${keyName} in ${dir}: ${found}`);
  return found;
}

/**
 * Replaces the scripts that differ from this build's, because a script fits only the build that has written
 * it. Each stays as NAME.old, in case the operator has edited it. These files must come first in a change,
 * because an older deploy.sh does not know the log of an interrupted one.
 */
export function scriptUpdates(dir: string): { readonly files: Files; readonly note: string } {
  const files: Record<string, File> = {};
  for (const path of ["deploy.sh", ...hostNames(dir).map((host) => `hosts/${host}/install.sh`)]) {
    const text = path === "deploy.sh" ? deployScript : installScript;
    const saved = exists(join(dir, path)) ? readFileSync(join(dir, path), "utf8") : undefined;
    if (saved === text) continue;
    files[path] = script(text);
    if (saved !== undefined) files[`${path}.old`] = plain(saved);
  }
  const note = "Updated the folder's scripts, and kept the previous ones as *.sh.old.\n";
  return { files, note: Object.keys(files).length === 0 ? "" : note };
}

/**
 * Reads the cluster from its folder. The host with the lowest ID supplies the settings and the tokens, so
 * that an operator's edits carry over to new hosts.
 * @throws Error that names the missing or invalid file, and quotes no secret
 */
export function readCluster(dir: string): Cluster {
  const hosts = hostNames(dir)
    .map((name) => readHost(join(dir, "hosts", name), name))
    .sort((a, b) => a.nodeId - b.nodeId);
  const [first] = hosts;
  if (first === undefined) throw new Error(`${join(dir, "hosts")} has no host`);
  const authority = readAuthority(dir, "ca.key");
  const natsFile = join(first.folder, "nats-server.conf");
  const tokenFile = join(first.folder, "tokens");
  const routeSecret = routeSecretOf(decodeText(natsFile, readFileSync(natsFile)));
  if (routeSecret === undefined) throw new Error(`${natsFile} has no password for the user "server"`);
  return {
    name: first.cluster,
    authority,
    trusted: readAuthorities(join(dir, "ca.pem")),
    routeSecret,
    tokens: `${decodeText(tokenFile, readFileSync(tokenFile), tokenComment).trimEnd()}\n`,
    settings: Object.fromEntries(
      Object.entries(first.keys).filter(([key]) => !uninheritedKeys.includes(key)),
    ),
    hosts,
  };
}

function hostNames(dir: string): string[] {
  return readdirSync(join(dir, "hosts"), { withFileTypes: true })
    .filter((entry) => !entry.isFile() && !entry.name.startsWith("."))
    .map(({ name }) => name);
}

interface SavedHost extends KnownHost {
  readonly folder: string;
  readonly cluster: string;
}

function readHost(folder: string, name: string): SavedHost {
  const path = join(folder, "kvorum.json");
  const file = parseConfigFile(path, readFileSync(path));
  const sources = { flags: new Map(), environment: {}, file };
  const values = resolve(
    [set.cluster, set.nodeId, set.hostNodes, set.labels],
    sources,
    Object.keys(file.keys),
  );
  const cluster = values.get(set.cluster);
  const nodeId = values.get(set.nodeId);
  if (cluster === undefined || nodeId === undefined) throw new Error(`${path} lacks "cluster" or "node_id"`);
  return {
    host: parseHost(name),
    nodeId,
    nodes: values.get(set.hostNodes, 1),
    folder,
    path: `hosts/${name}`,
    cluster,
    zone: values.get(set.labels)?.["zone"],
    keys: file.keys,
  };
}
