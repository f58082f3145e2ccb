/**
 * Gives a cluster the configuration of a source. Each function can be repeated, returns what the cluster has
 * rejected, and throws a BackupError if a later attempt may succeed.
 * @module
 */
import { asDocument } from "#proto/responses";
import { type Cluster, getSettings, listKeyspaces, type Request, sendOnce } from "../base/cluster.ts";
import { ClusterError } from "../base/errors.ts";
import type { Configuration, KeyspaceOptions } from "../format/configuration.ts";
import { hashesPath, optionsOf } from "./reader.ts";

const settingsPath = "/v1/admin/config";
const keyspacesPath = "/v1/admin/keyspaces";
/** The settings that are not copied, because this cluster need not have as many nodes as the source. */
const localSettings = ["replicas", "placement_replicas"];

/** @param valueBytesMin - `max_value_bytes` is set to at least this */
export async function applySettings(
  cluster: Cluster,
  settings: NonNullable<Configuration["settings"]>,
  valueBytesMin = 0,
): Promise<readonly string[]> {
  const current = asDocument(await getSettings(cluster));
  const limit = Number(settings["max_value_bytes"] ?? current["max_value_bytes"]);
  const valueBytes = Math.max(limit, valueBytesMin);
  const differing = Object.entries({ ...settings, max_value_bytes: valueBytes }).filter(
    ([name, value]) => current[name] !== value,
  );
  const changes: typeof differing = [];
  const missed: string[] = [];
  for (const [name, value] of differing) {
    if (!(name in current)) missed.push(`setting ${name}=${value}: this release does not have it`);
    else if (localSettings.includes(name))
      missed.push(`setting ${name}=${value}: this cluster keeps its ${current[name]}`);
    else changes.push([name, value]);
  }
  const patch = (some: typeof changes): Promise<string | undefined> =>
    rejectionOf(cluster, { method: "PATCH", path: settingsPath, body: Object.fromEntries(some) });
  // Some settings are valid only together. After a rejection, each is tried alone to find the cause.
  if (changes.length === 0 || (await patch(changes)) === undefined) return missed;
  for (const [name, value] of changes) {
    const why = await patch([[name, value]]);
    if (why !== undefined) missed.push(`setting ${name}=${value}: ${why}`);
  }
  return missed;
}

/** Sets the options of keyspaces, and skips those keyspaces that the cluster lacks. */
export async function applyKeyspaceOptions(
  cluster: Cluster,
  wanted: readonly (Pick<KeyspaceOptions, "name"> & Partial<KeyspaceOptions>)[],
): Promise<readonly string[]> {
  const listed = (await listKeyspaces(cluster.open())).map(optionsOf);
  const existing = new Map(listed.map((options) => [options.name, options]));
  const missed: string[] = [];
  for (const options of wanted) {
    const found = existing.get(options.name);
    for (const field of ["tier", "history_ms", "max_bytes"] as const) {
      const value = options[field];
      if (found === undefined || value === undefined || value === found[field]) continue;
      const path = `${keyspacesPath}/${options.name}`;
      const why = await rejectionOf(cluster, { method: "PATCH", path, body: { [field]: value } });
      if (why !== undefined) missed.push(`${field} ${value} of keyspace ${options.name}: ${why}`);
    }
  }
  return missed;
}

/** Replaces the tokens that the cluster has imported. Those that were created in it stay. */
export async function applyTokens(
  cluster: Cluster,
  tokens: NonNullable<Configuration["tokens"]>,
): Promise<readonly string[]> {
  const { skipped } = await sendOnce(cluster, { method: "PUT", path: hashesPath, body: { tokens } });
  const names: readonly unknown[] = Array.isArray(skipped) ? skipped : [];
  return names.map((name) => `stored token ${name}: this cluster has its own token of that name`);
}

async function rejectionOf(
  cluster: Cluster,
  request: Pick<Request, "method" | "path"> & { readonly body: object },
): Promise<string | undefined> {
  try {
    await sendOnce(cluster, request);
    return undefined;
  } catch (error) {
    if (!(error instanceof ClusterError) || error.kind !== "failed") throw error;
    return error.problem.detail ?? error.message;
  }
}
