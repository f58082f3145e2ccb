import { stat } from "node:fs/promises";
import process from "node:process";

/**
 * Runs `run` with the rights of whoever owns `directory`. What root writes there belongs to the user that the node runs as,
 * who could not open it otherwise, and leads root nowhere that this user has no business in.
 */
export async function asOwnerOf<T>(directory: string, run: () => Promise<T>): Promise<T> {
  const { uid, gid } = await stat(directory);
  const { getegid, setegid, seteuid } = process;
  if (process.geteuid?.() !== 0 || uid === 0 || !getegid || !setegid || !seteuid) return await run();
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
