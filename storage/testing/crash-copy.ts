import { cpSync, readdirSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";

/** Copies the directory of an open store as `kill -9` would leave it. No write may be in flight. */
export function copyAsCrashed(live: string, crashed: string): string {
  const rocks = join(live, "rocksdb");
  const stamp = (): string => {
    const names = readdirSync(rocks);
    const manifest = names.filter((name) => name.startsWith("MANIFEST")).sort();
    return `${names} ${statSync(join(rocks, manifest.at(-1) ?? "none")).size}`;
  };
  // A compaction may change the files during a copy.
  for (let before = ""; before !== stamp();) {
    before = stamp();
    rmSync(crashed, { recursive: true, force: true });
    try {
      cpSync(live, crashed, { recursive: true });
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== "ENOENT") throw error;
      before = "";
    }
  }
  return crashed;
}
