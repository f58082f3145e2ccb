/**
 * Validates the archive services of `kvorum init`: the archiver, and a standby's replayer.
 * @module
 */
import { readFileSync } from "node:fs";
import { parseKeyFile, parseS3Url } from "#backup";
import { decodeText } from "#runtime/text";
import { fileKey, plainDuration, type Setting, UsageError, type Values } from "../../args/setting.ts";
import type { Context } from "../../command.ts";
import { type Host, parseHost } from "../../deployment/hosts.ts";
import type { ArchiveService, Place } from "../../deployment/units.ts";
import { encryptionKeyFile, s3Addressing, s3Settings } from "../backup/flags.ts";
import {
  initBackup,
  initBackupHost,
  initBackupKeep,
  initBackupRole,
  initCredentialsFrom,
  initStandby,
  initStandbyHost,
  initWithConfiguration,
} from "./flags.ts";

const directoryLengthMax = 900;

/** The unit sees these folders empty or as a private copy, a reboot clears them, or they have another use. */
const reservedFolders = "/dev /etc /home /proc /root /run /sys /tmp /usr /var/lib/kvorum /var/run /var/tmp";

/**
 * @param hosts - the hosts that get a folder
 * @throws UsageError
 */
export async function planArchiveServices(
  context: Context,
  hosts: readonly Host[],
): Promise<ArchiveService[]> {
  const { values } = context;
  const backup = placeOf(values, hosts, initBackup, initBackupHost);
  const standby = placeOf(values, hosts, initStandby, initStandbyHost);
  if (backup === undefined) rejectFlags(values, [initBackupHost, initBackupKeep, initBackupRole], "--backup");
  if (standby === undefined) rejectFlags(values, [initStandbyHost, initWithConfiguration], "--standby");
  if (backup?.isS3 !== true) {
    const unused = s3Settings.filter((setting) => setting !== s3Addressing || standby?.isS3 !== true);
    rejectFlags(values, unused, "--backup with s3://");
  }
  if (backup === undefined && standby === undefined) {
    rejectFlags(values, [encryptionKeyFile], "--backup or --standby");
    return [];
  }
  if (backup?.location === standby?.location)
    throw new UsageError("--backup: an archive belongs to one cluster: choose another place than --standby");
  const keys = await readKeys(context);
  const archiveServices: ArchiveService[] = [];
  if (backup !== undefined) {
    const role = values.get(initBackupRole, "backup");
    const keep = plainDuration(values.get(initBackupKeep, "14d"));
    const settings = {
      ...fileKeysOf(values, backup.isS3 ? s3Settings : []),
      ...(role === "read" ? { without_tokens: true } : {}),
    };
    archiveServices.push({ ...backup, name: "backup", role, keep, settings, keys });
  }
  if (standby !== undefined) {
    // The primary's clients are to use this cluster, and some of them may have stored tokens.
    const sharesClients = values.get(initCredentialsFrom) !== undefined;
    const settings = {
      with_configuration: values.get(initWithConfiguration) ?? (sharesClients || undefined),
      ...fileKeysOf(values, standby.isS3 ? [s3Addressing] : []),
    };
    archiveServices.push({ ...standby, name: "standby", role: "admin", settings, keys });
  }
  return archiveServices;
}

/** @returns undefined without the flag `archive` */
function placeOf(
  values: Values,
  hosts: readonly Host[],
  archive: Setting<string>,
  runner: Setting<string>,
): Place | undefined {
  const location = values.get(archive)?.replace(/(?<=[^/])\/$/, "");
  if (location === undefined) return undefined;
  const isS3 = location.startsWith("s3://");
  if (isS3) parseS3Url(location);
  else checkDirectory(archive.flag, location);
  const host = parseHost(values.get(runner) ?? hosts.at(-1)?.host ?? "");
  if (!hosts.some((each) => each.host === host))
    throw new UsageError(`--${runner.flag}: ${host} is not among the hosts of this command`);
  return { host, location, isS3 };
}

function rejectFlags(values: Values, settings: readonly Setting<unknown>[], needed: string): void {
  const stray = settings.find((setting) => values.source(setting) === "flag");
  if (stray !== undefined) throw new UsageError(`--${stray.flag} needs ${needed}`);
}

function fileKeysOf(values: Values, settings: readonly Setting<unknown>[]): Record<string, unknown> {
  return Object.fromEntries(settings.map((setting) => [fileKey(setting.flag), values.get(setting)]));
}

/** The keys are checked here, because a service would find a mistake only on its host. */
async function readKeys({ values }: Context): Promise<string | undefined> {
  const path = values.get(encryptionKeyFile);
  if (path === undefined) return undefined;
  try {
    const bytes = readFileSync(path);
    await parseKeyFile(path, bytes);
    return `${decodeText(path, bytes, /#/).trimEnd()}\n`;
  } catch (error) {
    throw error instanceof Error ? new UsageError(`--${encryptionKeyFile.flag}: ${error.message}`) : error;
  }
}

/** No message repeats the text, which may be a URL with a password. */
function checkDirectory(flag: string, path: string): void {
  if (!/^(\/\w[\w.=-]*)+$/.test(path) || path.length > directoryLengthMax) {
    const rule = `at most ${directoryLengthMax} letters, digits and "_.=-", without a name that starts with a dot`;
    throw new UsageError(`--${flag}: expected s3://bucket/path, or an absolute path on the host of ${rule}`);
  }
  const reserved = reservedFolders.split(" ").find((folder) => `${path}/`.startsWith(`${folder}/`));
  if (reserved !== undefined)
    throw new UsageError(
      `--${flag}: the service cannot keep an archive in ${reserved}: use /mnt, for example`,
    );
}
