import { existsSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";

/** The repository's root, whether this file runs from the sources or from `dist/`. */
export const root: string = findRoot(dirname(fileURLToPath(import.meta.url)));

/** The built command. */
export const kvorumMain: string = join(root, "dist/node/main.js");

/** Where failed tests leave the logs of their processes. */
export const reportFolder: string = join(root, ".cache/test/integration");

function findRoot(folder: string): string {
  if (existsSync(join(folder, "package-lock.json"))) return folder;
  const above = dirname(folder);
  if (above === folder) throw new Error("not inside the repository");
  return findRoot(above);
}

/** @throws Error if the command has not been built */
export function assertBuilt(): void {
  if (!existsSync(kvorumMain)) throw new Error("dist/ is missing: npm run build");
}
