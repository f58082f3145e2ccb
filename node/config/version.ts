import { existsSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";

/** The folder of the nearest package.json above this file, in the sources or in `dist/`. */
function packageFolder(): string {
  let folder = dirname(fileURLToPath(import.meta.url));
  while (!existsSync(join(folder, "package.json")) && folder !== dirname(folder)) folder = dirname(folder);
  return folder;
}

/** The files are read once, because an upgrade replaces them while this build still runs. */
let build: { readonly version: string; readonly commit: string | null } | undefined;

function readBuild(): NonNullable<typeof build> {
  const folder = packageFolder();
  const { version }: { version: string } = JSON.parse(readFileSync(join(folder, "package.json"), "utf8"));
  const commitPath = join(folder, "dist/commit.txt");
  return { version, commit: (existsSync(commitPath) && readFileSync(commitPath, "utf8").trim()) || null };
}

export function packageVersion(): string {
  build ??= readBuild();
  return build.version;
}

/** The commit that scripts/setup/commit.mjs recorded, or null for a build from sources without one. */
export function buildCommit(): string | null {
  build ??= readBuild();
  return build.commit;
}

/**
 * `VERSION+COMMIT`, as in Semantic Versioning. A node reports both in one string, which the placement leader
 * of any release stores unchanged.
 */
export function buildVersion(): string {
  const commit = buildCommit();
  return commit === null ? packageVersion() : `${packageVersion()}+${commit}`;
}
