import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { UsageError } from "../../../args/setting.ts";
import type { Context } from "../../../command.ts";
import { DirectoryStore } from "./directory-store.ts";
import { markerName } from "./objects.ts";
import { s3LocationOf } from "./s3-location.ts";
import type { Store } from "./store.ts";

/** Whether a destination has a scheme, such as `s3://`, and so is no path. */
export function isUrl(location: string): boolean {
  return /^[a-z][a-z\d+.-]*:\/\//i.test(location);
}

/** Whether `source` names an archive, as opposed to an ordinary backup. Only an archive can have a URL. */
export function isArchive(source: string): boolean {
  if (source === "" || source === "-") return false;
  return isUrl(source) || existsSync(join(source, markerName)) || hasSegments(source);
}

/**
 * Recognises an archive that has lost its marker, so that no ordinary backup is written into it. The backup
 * of a keyspace named `segments` has only names with an extension there.
 */
function hasSegments(folder: string): boolean {
  try {
    return readdirSync(join(folder, "segments")).some((name) => /^\d{6}$/.test(name));
  } catch {
    return false;
  }
}

/**
 * Accesses nothing yet.
 * @param location - a directory, or `s3://bucket/path`
 * @param environment - has the credentials for S3
 * @throws UsageError
 */
export async function openStore(location: string, environment: Context["environment"]): Promise<Store> {
  if (location === "" || location === "-")
    throw new UsageError(`an archive is a directory or s3://bucket/path, not ${JSON.stringify(location)}`);
  if (!isUrl(location)) return new DirectoryStore(location);
  const s3 = s3LocationOf(location, environment);
  return new (await import("./s3-store.ts")).S3Store(s3);
}
