/** Validates the continuous backup of `kvorum init --backup`. The module does no I/O. @module */
import { parseS3Url } from "#backup";
import { plainDuration, UsageError, type Values } from "../../args/setting.ts";
import { initBackup, initBackupHost, initBackupKeep } from "./flags.ts";
import { type Host, parseHost } from "./hosts.ts";

/** Its texts are safe to use unquoted in a unit and a shell script. */
export interface Backup {
  /** The host that runs the follower. */
  readonly host: string;
  readonly destination: string;
  readonly isS3: boolean;
  /** The value of `--keep`; undefined prunes nothing. */
  readonly keep: string | undefined;
}

const directoryLengthMax = 900;

/** The unit sees these folders empty or as a private copy, a reboot clears them, or they have another use. */
const reservedFolders = "/dev /etc /home /proc /root /run /sys /tmp /usr /var/lib/kvorum /var/run /var/tmp";

/**
 * @param hosts - the hosts that get a folder
 * @returns undefined without `--backup`
 * @throws UsageError
 */
export function planBackup(values: Values, hosts: readonly Host[]): Backup | undefined {
  const destination = values.get(initBackup)?.replace(/(?<=[^/])\/$/, "");
  if (destination === undefined) {
    const stray = [initBackupHost, initBackupKeep].find((setting) => values.source(setting) === "flag");
    if (stray !== undefined) throw new UsageError(`--${stray.flag} needs --backup`);
    return undefined;
  }
  const isS3 = destination.startsWith("s3://");
  if (isS3) parseS3Url(destination);
  else checkDirectory(destination);
  const host = parseHost(values.get(initBackupHost) ?? hosts.at(-1)?.host ?? "");
  if (!hosts.some((each) => each.host === host))
    throw new UsageError(`--backup-host: ${host} is not among the hosts of this command`);
  return { host, destination, isS3, keep: plainDuration(values.get(initBackupKeep, "14d")) };
}

/** No message repeats the text, which may be a URL with a password. */
function checkDirectory(path: string): void {
  if (!/^(\/\w[\w.=-]*)+$/.test(path) || path.length > directoryLengthMax) {
    const rule = `at most ${directoryLengthMax} letters, digits and "_.=-", without a name that starts with a dot`;
    throw new UsageError(`--backup: expected s3://bucket/path, or an absolute path on the host of ${rule}`);
  }
  const reserved = reservedFolders.split(" ").find((folder) => `${path}/`.startsWith(`${folder}/`));
  if (reserved !== undefined)
    throw new UsageError(
      `--backup: the service cannot keep an archive in ${reserved}: use /mnt, for example`,
    );
}
