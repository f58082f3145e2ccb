/**
 * The store and the keys that a command's flags and variables select.
 * @module
 */
import { isUrl, type Keyring, openStore, parseKeyFile, type Store } from "#backup";
import { TextError } from "#runtime";
import { decodePem } from "#runtime/text";
import { UsageError } from "../../args/setting.ts";
import type { Context } from "../../command.ts";
import { openInput, readAll } from "../data/input.ts";
import { environmentOf } from "./environment.ts";
import { encryptionKeyFile, s3Addressing, s3Settings, s3Sse, s3SseKmsKeyId } from "./flags.ts";

/**
 * How long a request to S3 is retried. An archiver or replayer repeats failed work without end, and reports
 * the failure in its status meanwhile. The archiver repeats single requests, so it needs no more than the
 * quick retries. A promotion does not wait for a store.
 */
const retryMsOf = { reader: 600_000, replayer: 30_000, archiver: 0, promotion: 0 } as const;

export interface OpenedStore {
  readonly store: Store;
  readonly keyring: Keyring | undefined;
}

/** @throws UsageError or BackupError */
export async function openArchiveStore(
  context: Context,
  location: string,
  role: keyof typeof retryMsOf = "reader",
): Promise<OpenedStore> {
  const { values, environment: variables } = context;
  const keyring = await keyringOf(context, location);
  const { onStop, ...environment } = environmentOf(context);
  const store = await openStore(location, {
    ...environment,
    keyring,
    variables,
    s3: { sse: values.get(s3Sse), kmsKeyId: values.get(s3SseKmsKeyId), addressing: values.get(s3Addressing) },
    readPem: (path) => readFile(context, "AWS_CA_BUNDLE", path, decodePem),
    retryMs: retryMsOf[role],
    onStop: role === "replayer" ? onStop : undefined,
  });
  return { store, keyring };
}

/**
 * The keys for a backup or an archive. A flag for S3 is rejected elsewhere, where it would encrypt nothing.
 * @throws UsageError
 */
export async function keyringOf(context: Context, location: string): Promise<Keyring | undefined> {
  const { values } = context;
  const misplaced = s3Settings.find((setting) => values.source(setting) === "flag");
  if (misplaced !== undefined && !isUrl(location)) throw new UsageError(`--${misplaced.flag} needs s3://`);
  const path = values.get(encryptionKeyFile);
  if (path === undefined) return undefined;
  return await readFile(context, `--${encryptionKeyFile.flag}`, path, parseKeyFile);
}

async function readFile<Content>(
  context: Context,
  setting: string,
  path: string,
  parse: (path: string, bytes: Uint8Array) => Content | Promise<Content>,
): Promise<Content> {
  try {
    return await parse(path, await readAll(openInput(context, path)));
  } catch (error) {
    const isExpected = error instanceof UsageError || error instanceof TextError;
    throw isExpected ? new UsageError(`${setting}: ${error.message}`) : error;
  }
}
