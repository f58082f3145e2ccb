// Copies RocksDB's native libraries into the build. The tarball carries those of all platforms, so that it
// can be packed on one platform and installed without a registry on another (ADR 33).
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { npmCi, SetupError } from "./machine.mjs";

const packagePrefix = "node_modules/@harperfast/rocksdb-js-";
const copiesFolder = "dist/storage/rocks";

/**
 * @typedef {object} Library
 * @property {string} platform - such as `linux-x64-glibc`
 * @property {string} name - of its package
 * @property {string} path - of its package, relative to a project
 * @property {string} version
 * @property {string} licence
 * @property {string} integrity
 * @property {string} copy - where storage/rocks/rocks-platform.ts looks for it
 */

/**
 * @param {string} root - the repository
 * @returns {Library[]} those of the lock file
 */
export function librariesOf(root) {
  /** @type {{ packages: Record<string, { version: string, license: string, integrity: string }> }} */
  const { packages } = JSON.parse(readFileSync(join(root, "package-lock.json"), "utf8"));
  return Object.entries(packages)
    .filter(([path]) => path.startsWith(packagePrefix))
    .map(([path, { version, license, integrity }]) => {
      const name = path.slice("node_modules/".length);
      const platform = path.slice(packagePrefix.length);
      const copy = join(root, copiesFolder, `rocksdb-js-${version}-${platform}.node`);
      return { platform, name, path, version, licence: license, integrity, copy };
    });
}

/**
 * Copies the library of this platform, if it has one, and removes the copies of other versions.
 * @param {string} root - the repository, built
 */
export function copyInstalledLibrary(root) {
  const libraries = librariesOf(root);
  for (const name of readdirSync(join(root, copiesFolder))) {
    const path = join(root, copiesFolder, name);
    if (name.includes(".node") && !libraries.some(({ copy }) => copy === path)) rmSync(path);
  }
  for (const library of libraries)
    if (!existsSync(library.copy) && existsSync(join(root, library.path))) copyFrom(root, library);
}

/**
 * Downloads the libraries that the build lacks. npm installs them from a lock file that has their checksums
 * but not their platforms.
 * @param {string} root - the repository, built
 */
export function downloadOtherLibraries(root) {
  const missing = librariesOf(root).filter(({ copy }) => !existsSync(copy));
  if (missing.length === 0) return;
  const platforms = missing.map(({ platform }) => platform).join(", ");
  process.stderr.write(`downloading RocksDB for ${platforms}\n`);
  const dependencies = Object.fromEntries(missing.map(({ name, version }) => [name, version]));
  const packages = Object.fromEntries(
    missing.map(({ path, version, integrity }) => [path, { version, integrity }]),
  );
  const lock = { lockfileVersion: 3, packages: { "": { dependencies }, ...packages } };
  const project = join(root, ".cache/rocksdb");
  mkdirSync(project, { recursive: true });
  writeFileSync(join(project, "package.json"), JSON.stringify({ dependencies }));
  writeFileSync(join(project, "package-lock.json"), JSON.stringify(lock));
  if (!npmCi(project, ["--ignore-scripts", "--prefer-offline"])) {
    throw new SetupError(
      `RocksDB for ${platforms} could not be downloaded from the npm registry; to pack without these ` +
        "platforms, run: npm pack --ignore-scripts",
    );
  }
  for (const library of missing) copyFrom(project, library);
  rmSync(project, { recursive: true });
}

/**
 * @param {string} project - has the library's package installed
 * @param {Library} library
 */
function copyFrom(project, { path, copy }) {
  // A starting node must not load half a file.
  copyFileSync(join(project, path, "rocksdb-js.node"), `${copy}.new`);
  renameSync(`${copy}.new`, copy);
}
