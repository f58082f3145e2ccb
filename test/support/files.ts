import { readdirSync } from "node:fs";
import { join, posix } from "node:path";

/** @returns the paths of the repository's own files, relative to `root` */
export function listFiles(root: string, folder = ""): string[] {
  return readdirSync(join(root, folder), { withFileTypes: true }).flatMap((entry) => {
    const path = posix.join(folder, entry.name);
    // `data/` at the top holds the files of development clusters.
    if (/^(\.|node_modules$|dist$)/.test(entry.name) || path === "data") return [];
    return entry.isDirectory() ? listFiles(root, path) : [path];
  });
}
