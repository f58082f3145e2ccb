import { BackupError } from "../base/errors.ts";
import type { Store } from "../base/store.ts";
import { DirectoryStore, holdsArchive } from "./directory-store.ts";
import { s3LocationOf, type Variables } from "./s3-location.ts";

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
 * Accesses nothing yet.
 * @param location - a directory, or `s3://bucket/path`
 * @param environment - has the credentials for S3
 * @throws BackupError
 */
export async function openStore(location: string, environment: Variables): Promise<Store> {
  if (location === "" || location === "-")
    throw new BackupError(
      "usage",
      `an archive is a directory or s3://bucket/path, not ${JSON.stringify(location)}`,
    );
  if (!isUrl(location)) return new DirectoryStore(location);
  const s3 = s3LocationOf(location, environment);
  return new (await import("./s3-store.ts")).S3Store(s3);
}
