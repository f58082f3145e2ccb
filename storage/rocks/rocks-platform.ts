/**
 * Finds the prebuilt RocksDB library of this platform (ADR 33).
 * @module
 */
import { existsSync, readFileSync, realpathSync } from "node:fs";
import { createRequire } from "node:module";
import { fileURLToPath } from "node:url";

/** The version of the platform packages in package.json. */
export const libraryVersion = "2.18.0";

/** The platforms with a working package. Those named for musl are linked against glibc, and cannot load. */
export const platforms: readonly string[] = [
  "darwin-arm64",
  "darwin-x64",
  "linux-arm64-glibc",
  "linux-x64-glibc",
];

/** The platform of this process, in the form of `platforms`. */
export function currentPlatform(): string {
  const name = `${process.platform}-${process.arch}`;
  return process.platform === "linux" ? `${name}-${usesMusl() ? "musl" : "glibc"}` : name;
}

/** Checks the process and not the host, which may have both C libraries. */
function usesMusl(): boolean {
  try {
    return /\/(ld-musl-|libc\.musl-|[\w-]+-musl\/libc\.so)/.test(readFileSync("/proc/self/maps", "latin1"));
  } catch {
    return existsSync("/etc/alpine-release");
  }
}

export function packageOf(platform: string): string {
  return `@harperfast/rocksdb-js-${platform}`;
}

/** Where the tarball has the library (scripts/setup/rocksdb.mjs). */
function copyPathOf(platform: string): string {
  return fileURLToPath(new URL(`rocksdb-js-${libraryVersion}-${platform}.node`, import.meta.url));
}

/** The real path of the library, or undefined if it is not installed. */
export function findLibrary(platform: string): string | undefined {
  const copy = copyPathOf(platform);
  if (existsSync(copy)) return realpathSync(copy);
  try {
    const path = createRequire(import.meta.url).resolve(packageOf(platform));
    // The native calls may differ between versions, and another one may belong to the user's project.
    const manifest = readFileSync(path.replace(/[^/]+$/, "package.json"), "utf8");
    return (JSON.parse(manifest) as { version: string }).version === libraryVersion ? path : undefined;
  } catch {
    return undefined;
  }
}
