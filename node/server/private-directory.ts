import { chmod, mkdir, stat } from "node:fs/promises";
import { join } from "node:path";
import type { Logger } from "#runtime";

/** The entries of a data directory that hold keys, values or the cluster's secret. */
const privateEntries = ["rocksdb", "journal", "identity"];

/**
 * Keeps other local users from reading a data directory. A new one gets mode 0700. An existing one keeps its
 * mode, because it may be a mount point or hold other files, and the node's own entries are closed instead.
 * An entry that only a group can read is left alone, because an operator or a volume driver chose that.
 */
export async function makePrivateDirectory(dir: string, logger: Logger): Promise<void> {
  await mkdir(dir, { recursive: true, mode: 0o700 });
  for (const name of privateEntries) {
    const path = join(dir, name);
    const found = await stat(path).catch(() => undefined);
    if (found === undefined || (found.mode & 0o007) === 0) continue;
    // Only the owner can change a mode, and the node may have its access through a group.
    await chmod(path, found.mode & 0o700).catch((error: unknown) =>
      logger.error({ path, error }, "other users can read the node's data: run chmod -R o= as its owner"),
    );
  }
}
