import { readdir, stat } from "node:fs/promises";
import { extname, join } from "node:path";
import type { DiskUsage } from "#proto";

type Kind = keyof DiskUsage;

const rocksKinds: Readonly<Record<string, Kind>> = { ".sst": "tables", ".blob": "blobs", ".log": "wal" };

/** Adds up the sizes of a data directory's files. A file that disappears meanwhile counts as empty. */
export async function measureDataDirectory(dir: string): Promise<DiskUsage> {
  const usage = { tables: 0, blobs: 0, wal: 0, journal: 0, ballast: 0, other: 0 };
  const add = async (folder: string, kindOf: (name: string) => Kind): Promise<void> => {
    // One call at a time, because the journal's syncs share the thread pool.
    for (const name of await readdir(folder).catch(() => [])) {
      const found = await stat(join(folder, name)).catch(() => undefined);
      if (found?.isFile() === true) usage[kindOf(name)] += found.size;
    }
  };
  await add(join(dir, "rocksdb"), (name) => rocksKinds[extname(name)] ?? "other");
  await add(join(dir, "journal"), () => "journal");
  await add(dir, (name) => (name === "ballast" ? "ballast" : "other"));
  return usage;
}
