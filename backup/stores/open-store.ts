import { BackupError } from "../base/errors.ts";
import type { Store } from "../base/store.ts";
import { EncryptedStore } from "../encryption/encrypted-store.ts";
import type { Keyring } from "../encryption/keyring.ts";
import { DirectoryStore, holdsArchive } from "./directory-store.ts";
import { RetryingStore, type RetryOptions } from "./retrying-store.ts";
import { type S3Settings, s3LocationOf, type Variables } from "./s3-location.ts";

export interface StoreOptions extends RetryOptions {
  /** The encryption keys. Without them nothing is encrypted, and an encrypted archive is rejected. */
  readonly keyring: Keyring | undefined;
  /** The process's environment, for its `AWS_*` variables. */
  readonly variables: Variables;
  readonly s3: S3Settings;
  readonly readPem: (path: string) => Promise<string>;
}

/** Whether a destination has a scheme, such as `s3://`, and so is no path. */
export function isUrl(location: string): boolean {
  return /^[a-z][a-z\d+.-]*:\/\//i.test(location);
}

/** Whether `source` names an archive, as opposed to an ordinary backup. Only an archive can have a URL. */
export function isArchive(source: string): boolean {
  if (source === "" || source === "-") return false;
  return isUrl(source) || holdsArchive(source);
}

/**
 * Finds the credentials for S3, but does not access the store yet.
 * @param location - a directory, or `s3://bucket/path`
 * @throws BackupError
 */
export async function openStore(location: string, options: StoreOptions): Promise<Store> {
  if (location === "" || location === "-")
    throw new BackupError(
      "usage",
      `an archive is a directory or s3://bucket/path, not ${JSON.stringify(location)}`,
    );
  const store = isUrl(location) ? await openS3(location, options) : new DirectoryStore(location);
  return new EncryptedStore(store, options.keyring, options.log);
}

async function openS3(url: string, options: StoreOptions): Promise<Store> {
  const location = s3LocationOf(url, options.variables, options.s3);
  const ca = location.caPath === undefined ? undefined : await options.readPem(location.caPath);
  const { S3Store } = await import("./s3-store.ts");
  return new RetryingStore(await S3Store.open({ ...location, ca, log: options.log }), options);
}
