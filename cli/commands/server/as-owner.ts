import { stat } from "node:fs/promises";
import process from "node:process";
import { loadBinding } from "#storage";

/**
 * If the process is root, runs `run` as the owner of `directory`. New files then belong to the node's user,
 * who could not open them otherwise, and links in the directory cannot lead root to files that this user may
 * not access.
 *
 * That user may be unable to read this installation, so `run` must load no module. RocksDB's library, the
 * only one that storage loads on demand, is loaded first.
 * @throws StorageError if that library cannot be loaded
 */
export async function asOwnerOf<T>(directory: string, run: () => Promise<T>): Promise<T> {
  const { uid, gid } = await stat(directory);
  const { getegid, setegid, seteuid } = process;
  if (process.geteuid?.() !== 0 || uid === 0 || !getegid || !setegid || !seteuid) return await run();
  loadBinding();
  const ownGid = getegid();
  setegid(gid);
  seteuid(uid);
  try {
    return await run();
  } finally {
    seteuid(0);
    setegid(ownGid);
  }
}
