import { existsSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";

/** The folder of the nearest package.json above this file, in the sources or in `dist/`. */
function packageFolder(): string {
  let folder = dirname(fileURLToPath(import.meta.url));
  while (!existsSync(join(folder, "package.json")) && folder !== dirname(folder)) folder = dirname(folder);
  return folder;
}

export function packageVersion(): string {
  const manifest: { version: string } = JSON.parse(
    readFileSync(join(packageFolder(), "package.json"), "utf8"),
  );
  return manifest.version;
}

/** The commit that scripts/setup/commit.mjs recorded, or null for a build from sources without one. */
export function buildCommit(): string | null {
  const path = join(packageFolder(), "dist/commit.txt");
  return (existsSync(path) && readFileSync(path, "utf8").trim()) || null;
}

/**
 * `VERSION+COMMIT`, as in Semantic Versioning. A node reports both in one string, which the placement leader
 * of any release stores unchanged.
 */
export function buildVersion(): string {
  const commit = buildCommit();
  return commit === null ? packageVersion() : `${packageVersion()}+${commit}`;
}
