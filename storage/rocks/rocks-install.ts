/**
 * Installs the RocksDB library of this platform where npm has skipped its package, as it does before Node
 * 22.18 (ADR 33). It runs as npm's `postinstall` hook, and can be run by hand. With `--copy`, an installed
 * library is copied into the build, so that a tarball works without that hook.
 * @module
 */
import { execFileSync } from "node:child_process";
import { copyFileSync, mkdtempSync, readdirSync, renameSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import {
  copyPathOf,
  currentPlatform,
  findLibrary,
  libraryVersion,
  packageOf,
  platforms,
} from "./rocks-platform.ts";

const platform = currentPlatform();
const copy = copyPathOf(platform);

function place(library: string): void {
  copyFileSync(library, `${copy}.new`);
  renameSync(`${copy}.new`, copy);
}

/** `npm pack` uses the user's registry, verifies the checksum, and ignores the package's `engines`. */
function download(): void {
  const folder = mkdtempSync(join(tmpdir(), "kvorum-rocksdb-"));
  try {
    const args = ["pack", `${packageOf(platform)}@${libraryVersion}`, "--pack-destination", folder];
    execFileSync("npm", [...args, "--dry-run=false", "--loglevel=error"], {
      cwd: process.env["INIT_CWD"],
      stdio: ["ignore", "ignore", "inherit"],
    });
    execFileSync("tar", ["-xzf", ...readdirSync(folder)], { cwd: folder });
    place(join(folder, "package", "rocksdb-js.node"));
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

try {
  const found = findLibrary(platform);
  if (found === undefined && platforms.includes(platform)) download();
  else if (found !== undefined && found !== copy && process.argv.includes("--copy")) place(found);
} catch (error) {
  process.stderr.write(`kvorum: ${packageOf(platform)} cannot be installed: ${(error as Error).message}\n`);
  process.exitCode = 1;
}
