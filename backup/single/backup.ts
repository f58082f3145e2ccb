import { join } from "node:path";
import { basePath } from "#proto/responses";
import { plural } from "#runtime";
import { type Api, openSpread, type Query } from "../base/cluster.ts";
import { wallMs } from "../base/environment.ts";
import { BackupError, KeyError } from "../base/errors.ts";
import type { Files } from "../base/files.ts";
import { ConfigurationReader } from "../configuration/reader.ts";
import { encryptedFiles, writeEncrypted } from "../encryption/encrypted-files.ts";
import type { Keyring } from "../encryption/keyring.ts";
import { type Configuration, lackingTokensText, lacksTokens, limitedTo } from "../format/configuration.ts";
import { checksumOf } from "../format/parts.ts";
import {
  type BackedUp,
  type BackupEnvironment,
  KeyspaceBackup,
  type PartSink,
  partsAtOnce,
} from "./keyspace-backup.ts";
import { completeName, partsIn } from "./part-files.ts";
import { SelectedKeyspaces } from "./selected-keyspaces.ts";

/** A backup lists the keyspaces again at most this often, because one was created before its instant. */
const relistsMax = 5;

interface Copy<Result> {
  run(instant: Query): Promise<Result>;
  /** Whether the copy can start over at another instant. */
  canRestart(): boolean;
}

export interface BackupOptions {
  /** The only keyspace to back up; undefined for all. */
  readonly keyspace: string | undefined;
  /** Resolves the past time to back up, in µs since 1970; undefined for the present. */
  readonly pastMicros: () => Promise<number | undefined>;
  /**
   * Runs a copy with the query that selects one instant of the present. Without it, each part shows its own
   * time, and an unfinished backup resumes.
   */
  readonly atOneInstant: (<T>(keyspaces: readonly string[], copy: Copy<T>) => Promise<T>) | undefined;
  /** The operator has chosen a backup without the stored tokens. */
  readonly omitsTokens: boolean;
  /** Encrypts the backup. */
  readonly keyring?: Keyring | undefined;
}

/** What a finished backup holds. */
export interface Backup {
  readonly keyspaces: readonly BackedUp[];
  /** The keyspaces that it lacks, because they were deleted while it ran. */
  readonly omitted: readonly string[];
}

interface Sink {
  readonly take: PartSink;
  /** Declares that the parts of a keyspace, which are the last ones taken, do not belong to the backup. */
  readonly withdraw: (keyspace: string) => Promise<void>;
  /** Whether the parts that it has taken can be replaced. */
  readonly canRestart: () => boolean;
}

/**
 * Writes a backup to a directory, or resumes an unfinished one there.
 * @throws BackupError
 */
export async function backUpToFolder(
  context: BackupEnvironment,
  folder: string,
  options: BackupOptions,
): Promise<Backup> {
  const files = encryptedFiles(context.files, options.keyring);
  const complete = join(folder, completeName);
  if ((await files.kindOf(complete)) !== undefined)
    throw new BackupError("failed", `${folder} already holds a complete backup: use another directory`);
  // The parts of an omitted keyspace stay, as its only remains. A restore reads only the listed keyspaces.
  const sink = { take: async () => {}, withdraw: async () => {}, canRestart: () => true };
  const done = await backUp({ ...context, files }, options, folder, sink);
  const last = completeLine(done, done.configuration);
  await files.write(`${complete}.unfinished`, [last]);
  await files.rename(`${complete}.unfinished`, complete);
  return done;
}

/**
 * Writes a backup to a stream. Each part is buffered in a file, because a partial one could not be taken back
 * from the stream.
 */
export async function backUpToStream(
  context: BackupEnvironment,
  output: (chunk: Uint8Array) => Promise<void>,
  options: BackupOptions,
): Promise<void> {
  const files = encryptedFiles(context.files, options.keyring);
  const folder = await files.createTemporaryFolder();
  try {
    await writeEncrypted(options.keyring, output, async (write) => {
      let isEmpty = true;
      const done = await backUp({ ...context, files }, options, folder, {
        canRestart: () => isEmpty,
        take: async (path) => {
          isEmpty = false;
          for await (const chunk of files.read(path)) await write(chunk);
          await files.remove(path);
        },
        withdraw: (keyspace) => write(Buffer.from(`${JSON.stringify({ withdrawn: keyspace })}\n`)),
      });
      await write(Buffer.from(completeLine(done, done.configuration)));
    });
  } finally {
    await files.remove(folder);
  }
}

/** The last line of a backup, and the content of the file that marks one as complete. */
export function completeLine({ keyspaces, omitted }: Backup, configuration?: Configuration): string {
  const parts = keyspaces.reduce((sum, one) => sum + one.parts, 0);
  const checked = configuration && { configuration, configuration_sha256: checksumOf(configuration) };
  const lacking = omitted.length === 0 ? {} : { omitted };
  return `${JSON.stringify({ complete: true, parts, keyspaces, ...lacking, ...checked })}\n`;
}

/** The configuration is read before the keys, so that its failure costs no copy. */
async function backUp(
  context: BackupEnvironment,
  options: BackupOptions,
  folder: string,
  sink: Sink,
): Promise<Backup & { readonly configuration: Configuration }> {
  const { cluster } = context;
  for (let relists = 0; relists <= relistsMax; relists++) {
    const selected = await SelectedKeyspaces.list(context, options.keyspace);
    for (const name of selected.listed) await checkKey(context.files, join(folder, name));
    const status = options.keyspace === undefined ? selected.status : {};
    const read = await new ConfigurationReader(cluster, options.omitsTokens).read(status, selected.documents);
    if (lacksTokens(read) && !options.omitsTokens) throw new BackupError("failed", lackingTokensText);
    const done = await backUpSelected(context, options, selected, folder, sink);
    if (done === "outdated") continue;
    const keyspaces = read.keyspaces.filter(({ name }) => !done.omitted.includes(name));
    return { ...done, configuration: limitedTo(options.keyspace, { ...read, keyspaces }) };
  }
  throw new BackupError("unavailable", "keyspaces are being created too often: repeat the command");
}

/** @returns "outdated", before it writes a part, if the instant may have a keyspace that is not selected */
async function backUpSelected(
  context: BackupEnvironment,
  { pastMicros, atOneInstant }: BackupOptions,
  selected: SelectedKeyspaces,
  folder: string,
  sink: Sink,
): Promise<Backup | "outdated"> {
  const { cluster, clock } = context;
  const spread = openSpread(cluster, partsAtOnce);
  const backUpAll = async (state: Query): Promise<Backup> => {
    const keyspaces: BackedUp[] = [];
    for (const name of selected.names) {
      const job = { api: spread, name, folder: join(folder, name), take: sink.take, state };
      const backup = new KeyspaceBackup(context, job);
      const done = await selected.unlessDeleted(
        () => [name],
        () => backup.run(),
      );
      if (done !== undefined) keyspaces.push(done);
      else if (backup.hasParts) await sink.withdraw(name);
    }
    return { keyspaces, omitted: selected.omitted };
  };
  const backUpInstant = async (state: Query): Promise<Backup> => {
    const ms = state["at"] === undefined ? wallMs(clock) : Number(state["at"]) / 1_000;
    const at = new Date(ms).toISOString();
    for (const name of selected.names) await discardParts(context, join(folder, name));
    const { keyspaces, omitted } = await backUpAll(state);
    return { keyspaces: keyspaces.map((one) => ({ ...one, from: at, to: at, consistent: true })), omitted };
  };
  const micros = await pastMicros();
  if (micros !== undefined) {
    for (const name of selected.names)
      await selected.unlessDeleted(
        () => [name],
        () => checkReadable(cluster.open(), name, micros),
      );
    return backUpInstant({ at: String(micros) });
  }
  if (atOneInstant === undefined) return backUpAll({});
  for (;;) {
    // Only a copy that has not started is tried again, because a stream cannot take its parts back.
    let hasStarted = false;
    const run = async (instant: Query): Promise<Backup | "outdated"> => {
      hasStarted = true;
      return (await selected.lacksKeyspace()) ? "outdated" : backUpInstant(instant);
    };
    const done = await selected.unlessDeleted(
      () => (hasStarted ? [] : selected.names),
      () => atOneInstant(selected.names, { run, canRestart: sink.canRestart }),
    );
    if (done !== undefined) return done;
  }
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

/** Deletes the parts of an unfinished run, which show another time than this backup. */
async function discardParts({ files, log }: BackupEnvironment, folder: string): Promise<void> {
  const parts = (await files.kindOf(folder)) === undefined ? [] : await partsIn(files, folder);
  if (parts.length > 0)
    log(`${folder}: replacing the ${plural(parts.length, "part")} of an unfinished backup`);
  // The last part goes first, so that an interruption leaves no gap.
  for (const path of [...parts].reverse()) await files.remove(path);
}
