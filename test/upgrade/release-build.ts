/** Builds releases from this repository's history, and keeps the builds. @module */
import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { root } from "../support/launcher/root.ts";

/** A release's native modules are installed for one version of Node. */
const folderOf = (release: string): string =>
  join(root, ".cache/releases", `${release}-node${Number.parseInt(process.versions.node, 10)}`);

/** The file that is written last, so that an interrupted build is not used. */
export const buildStampOf = (release: string): string => join(folderOf(release), ".built");

/** @returns the folder of the build @throws Error if a step fails, after it has printed why */
export function buildRelease(release: string): string {
  const folder = folderOf(release);
  if (existsSync(buildStampOf(release))) return folder;
  rmSync(folder, { recursive: true, force: true });
  mkdirSync(folder, { recursive: true });
  const archive = join(folder, "sources.tar");
  execFileSync("git", ["archive", "--output", archive, release], { cwd: root, stdio: "inherit" });
  execFileSync("tar", ["-xf", archive], { cwd: folder, stdio: "inherit" });
  rmSync(archive);
  // This also installs the packages of the release's lock file.
  execFileSync("npm", ["run", "build"], { cwd: folder, stdio: "inherit" });
  writeFileSync(buildStampOf(release), "");
  return folder;
}
