import { join } from "node:path";
import { type Backoff, backoffMs } from "#client/backoff";
import { basePath } from "#proto/responses";
import { plural } from "#runtime";
import { type Api, getCluster, listKeyspaces, type Query } from "../base/cluster.ts";
import { type Environment, wallMs } from "../base/environment.ts";
import { BackupError, hasCode, KeyError } from "../base/errors.ts";
import type { Files } from "../base/files.ts";
import { ConfigurationReader } from "../configuration/reader.ts";
import { encryptedFiles, writeEncrypted } from "../encryption/encrypted-files.ts";
import type { Keyring } from "../encryption/keyring.ts";
import { type Configuration, limitedTo } from "../format/configuration.ts";
import { checksumOf, type PartHead, PartOrder } from "../format/parts.ts";
import { checkPart, completeName, partPath, partsIn, writePart } from "./part-files.ts";

/** Back-off before each retry of a part. A retry reads the whole part again. */
const partBackoff: Backoff = { minMs: 200, maxMs: 5_000, growth: 5 };
const partRetriesMax = 3;

export interface BackedUp {
  readonly keyspace: string;
  readonly parts: number;
  readonly keys: number;
  /** The times of the oldest and the newest snapshot among its parts. */
  readonly from: string;
  readonly to: string;
  /** All parts of all keyspaces show the same point in time. */
  readonly consistent?: true;
}

/** Receives the file of a complete part. */
type PartSink = (path: string) => Promise<void>;

export interface BackupOptions {
  /** Undefined: all keyspaces. */
  readonly keyspace: string | undefined;
  /** Resolves the past time to back up, in µs since 1970; undefined for the present. */
  readonly pastMicros: () => Promise<number | undefined>;
  /** All parts of the present are read from one snapshot. */
  readonly isConsistent: boolean;
  /** Encrypts the backup. */
  readonly keyring?: Keyring | undefined;
}

export interface BackupEnvironment extends Environment {
  readonly files: Files;
}

/**
 * Writes a backup to a directory, or resumes an unfinished one there.
 * @throws BackupError
 */
export async function backUpToFolder(
  context: BackupEnvironment,
  folder: string,
  options: BackupOptions,
): Promise<readonly BackedUp[]> {
  const files = encryptedFiles(context.files, options.keyring);
  const complete = join(folder, completeName);
  if ((await files.kindOf(complete)) !== undefined)
    throw new BackupError("failed", `${folder} already holds a complete backup: use another directory`);
  const done = await backUp({ ...context, files }, options, folder, async () => {});
  const last = completeLine(done, await readConfiguration(context, options));
  await files.write(`${complete}.unfinished`, [last]);
  await files.rename(`${complete}.unfinished`, complete);
  return done;
}

/** Buffers each part in a file, because a partial one could not be taken back from the stream. */
export async function backUpToStream(
  context: BackupEnvironment,
  output: (chunk: Uint8Array) => Promise<void>,
  options: BackupOptions,
): Promise<void> {
  const files = encryptedFiles(context.files, options.keyring);
  const folder = await files.createTemporaryFolder();
  try {
    await writeEncrypted(options.keyring, output, async (write) => {
      const done = await backUp({ ...context, files }, options, folder, async (path) => {
        for await (const chunk of files.read(path)) await write(chunk);
        await files.remove(path);
      });
      await write(Buffer.from(completeLine(done, await readConfiguration(context, options))));
    });
  } finally {
    await files.remove(folder);
  }
}

/** The last line of a backup, and the content of the file that marks one as complete. */
export function completeLine(keyspaces: readonly BackedUp[], configuration?: Configuration): string {
  const parts = keyspaces.reduce((sum, one) => sum + one.parts, 0);
  const checked = configuration && { configuration, configuration_sha256: checksumOf(configuration) };
  return `${JSON.stringify({ complete: true, parts, keyspaces, ...checked })}\n`;
}

/** The keys matter more, so a failure is a warning. */
async function readConfiguration(
  { cluster, log }: Environment,
  { keyspace }: BackupOptions,
): Promise<Configuration | undefined> {
  try {
    const listed = await listKeyspaces(cluster.open());
    const status = keyspace === undefined ? await getCluster(cluster) : {};
    return limitedTo(keyspace, await new ConfigurationReader(cluster, log).read(status, listed));
  } catch (error) {
    if (!(error instanceof BackupError)) throw error;
    log(`warning: the settings and the stored tokens are left out: ${error.message}`);
    return undefined;
  }
}

async function backUp(
  context: BackupEnvironment,
  options: BackupOptions,
  folder: string,
  take: PartSink,
): Promise<readonly BackedUp[]> {
  const { cluster, clock } = context;
  const api = cluster.open();
  const wanted = options.keyspace;
  const all = await listKeyspaces(api);
  const names = all.flatMap(({ name }) => (name === undefined ? [] : [name]));
  if (wanted !== undefined && !names.includes(wanted))
    throw new BackupError("notFound", `keyspace ${wanted} does not exist`);
  const chosen = wanted === undefined ? names : [wanted];
  for (const name of names) await checkKey(context.files, join(folder, name));
  const backUpAll = async (state: Query): Promise<readonly BackedUp[]> => {
    const done: BackedUp[] = [];
    for (const name of chosen)
      done.push(await backUpKeyspace(context, api, { name, folder: join(folder, name), take, state }));
    return done;
  };
  const backUpInstant = async (state: Query, ms: number): Promise<readonly BackedUp[]> => {
    const at = new Date(ms).toISOString();
    for (const name of chosen) await discardParts(context, join(folder, name));
    return (await backUpAll(state)).map((one) => ({ ...one, from: at, to: at, consistent: true }));
  };
  const micros = await options.pastMicros();
  if (micros !== undefined) {
    for (const name of chosen) await checkReadable(api, name, micros);
    return backUpInstant({ at: String(micros) }, micros / 1_000);
  }
  if (!options.isConsistent) return backUpAll({});
  return cluster.withSnapshot(chosen, (snapshot) => backUpInstant({ snapshot }, wallMs(clock)));
}

/**
 * Finds the parts of an unfinished run that had other keys, or none, before any file is written (R96).
 * @throws KeyError
 */
async function checkKey(files: Files, folder: string): Promise<void> {
  if ((await files.kindOf(folder)) !== "folder") return;
  for (const path of await partsIn(files, folder)) {
    try {
      for await (const _ of files.read(path)) break;
    } catch (error) {
      // A damaged part is reported or replaced when the backup reaches it.
      if (error instanceof KeyError || !(error instanceof BackupError)) throw error;
    }
  }
}

/**
 * Finds a time outside a keyspace's window before any file is written or replaced.
 * @throws BackupError
 */
async function checkReadable(api: Api, name: string, micros: number): Promise<void> {
  const query = { at: String(micros), limit: "1", keys_only: "true" };
  await api.call({ method: "GET", path: `${basePath(name)}/scan`, query }).catch((error: unknown) => {
    throw error instanceof BackupError ? new BackupError(error.kind, `${name}: ${error.message}`) : error;
  });
}

/** The parts of an unfinished run show another time than the backup. */
async function discardParts({ files, log }: BackupEnvironment, folder: string): Promise<void> {
  const parts = (await files.kindOf(folder)) === undefined ? [] : await partsIn(files, folder);
  if (parts.length > 0)
    log(`${folder}: replacing the ${plural(parts.length, "part")} of an unfinished backup`);
  // The last part goes first, so that an interruption leaves no gap.
  for (const path of [...parts].reverse()) await files.remove(path);
}

interface KeyspaceJob {
  readonly name: string;
  readonly folder: string;
  readonly take: PartSink;
  /** Selects a snapshot or a past time; empty for the present. */
  readonly state: Query;
}

/** Resumes after the parts that an earlier run completed. */
async function backUpKeyspace(
  context: BackupEnvironment,
  api: Api,
  { name, folder, take, state }: KeyspaceJob,
): Promise<BackedUp> {
  const { files } = context;
  // Owner only: the backup holds data that the API serves only with a token.
  await files.createFolder(folder);
  const existing = await partsIn(files, folder);
  const order = new PartOrder();
  const sum = { keyspace: name, parts: 0, keys: 0, from: "", to: "" };
  let previous: PartHead | undefined;
  for (let part = ""; sum.parts === 0 || part !== ""; ) {
    const path = existing[sum.parts] ?? partPath(folder, sum.parts + 1);
    if (sum.parts >= existing.length) await fetchPart(context, api, { name, state, part, path });
    const checked = await checkPart(files, path);
    if (previous !== undefined) checkSameHistory(previous, checked);
    previous = checked;
    order.add(checked);
    await take(path);
    const { end, keys, at } = checked;
    part = end;
    sum.parts += 1;
    sum.keys += keys;
    sum.from = sum.from === "" || at < sum.from ? at : sum.from;
    sum.to = at > sum.to ? at : sum.to;
  }
  return sum;
}

/**
 * Parts of different histories describe no state that ever existed, and their boundaries may not even refer
 * to the same keys.
 * @throws BackupError
 */
function checkSameHistory(previous: PartHead, next: PartHead): void {
  const { origin = next.origin, partition } = previous;
  if (partition === next.partition && origin === (next.origin ?? origin)) return;
  throw new BackupError(
    "failed",
    `keyspace ${next.keyspace} was recovered or re-created after this backup started, or this is another cluster: start a new backup, in an empty directory`,
  );
}

async function fetchPart(
  { files, log, sleep }: BackupEnvironment,
  api: Api,
  {
    name,
    state,
    part,
    path,
  }: Pick<KeyspaceJob, "name" | "state"> & Readonly<Record<"part" | "path", string>>,
): Promise<void> {
  const query = { part: part === "" ? undefined : part, ...state };
  for (let retries = 0; ; retries++) {
    try {
      return await writePart(
        files,
        path,
        await api.lines({ method: "GET", path: `${basePath(name)}/backup`, query }),
      );
    } catch (error) {
      const isGone = hasCode(error, "snapshot_gone") || hasCode(error, "compacted");
      if (retries === partRetriesMax || isGone || !(error instanceof BackupError)) throw error;
      log(`${name}: ${error.message}; retrying`);
      await sleep(backoffMs(partBackoff, retries));
    }
  }
}
