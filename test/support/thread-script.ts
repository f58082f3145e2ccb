import { join } from "node:path";
import { pathToFileURL } from "node:url";
import type { Plugin } from "vitest/config";

/**
 * Bundles the entry file of RocksDB's threads from the sources, as the build does (R110).
 * @param root - the repository
 */
export function bundledThreads(root: string): Plugin {
  return {
    name: "bundled-threads",
    async load(file) {
      if (!file.endsWith("/storage/rocks/thread-script.ts")) return undefined;
      const { threadModule }: { threadModule(entry: string): Promise<string> } = await import(
        pathToFileURL(join(root, "scripts/setup/bundle.mjs")).href
      );
      return await threadModule(join(root, "storage/rocks/thread-main.ts"));
    },
  };
}
