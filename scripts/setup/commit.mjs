import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { SetupError } from "./machine.mjs";

/** Shipped with the build, and read by node/config/version.ts. Empty if the commit is unknown. */
export const commitFile = "dist/commit.txt";

/**
 * @param {string} root - the repository
 * @param {string | undefined} given - `KVORUM_BUILD_COMMIT`, for sources without their git history
 * @returns {string} twelve digits, followed by `-dirty` if a tracked file other than a document has changed;
 *   empty if the commit is unknown
 * @throws SetupError if `given` is not a commit
 */
export function commitOf(root, given) {
  if (given !== undefined && given !== "") {
    if (/^[0-9a-f]{7,64}$/.test(given)) return given.slice(0, 12);
    throw new SetupError(
      `KVORUM_BUILD_COMMIT must be 7 to 64 hexadecimal digits, not ${JSON.stringify(given)}`,
    );
  }
  // Otherwise git would report the commit of a project that contains a copy of these sources.
  if (!existsSync(join(root, ".git"))) return "";
  /** @param {string[]} args */
  const git = (...args) =>
    spawnSync("git", ["--no-optional-locks", ...args], { cwd: root, encoding: "utf8" });
  const head = git("rev-parse", "HEAD");
  if (head.status !== 0) return "";
  const changes = git("status", "--porcelain", "--untracked-files=no", "--", ":!*.md");
  return head.stdout.slice(0, 12) + (changes.status === 0 && changes.stdout === "" ? "" : "-dirty");
}
