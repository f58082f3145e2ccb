// Lists the third-party code that the package contains. Its dependencies are not part of it: `npm sbom` lists
// those, in the versions that are installed.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { dashboardFolder, luaLicences, luaPackage, rocksLicences } from "./layout.mjs";
import { librariesOf } from "./rocksdb.mjs";

/** The version of rocksdb-js that `linked` describes. After an update, inspect the new libraries. */
export const inspectedVersion = "2.18.0";

/**
 * What RocksDB's libraries link statically, on every platform. Their packages do not say, so the versions
 * come from the libraries themselves. Snappy and zstd's copy of libdivsufsort record none. RocksDB and zstd
 * each have a copy of xxHash.
 * @type {readonly { source: string, version?: string, licence: string }[]}
 */
export const linked = [
  { source: "github/facebook/rocksdb", version: "11.14.0", licence: "Apache-2.0 AND BSD-3-Clause" },
  { source: "github/google/snappy", licence: "BSD-3-Clause" },
  { source: "github/lz4/lz4", version: "1.10.0", licence: "BSD-2-Clause" },
  { source: "github/facebook/zstd", version: "1.5.7", licence: "BSD-3-Clause" },
  { source: "github/y-256/libdivsufsort", licence: "MIT" },
  { source: "github/madler/zlib", version: "1.3.2", licence: "Zlib" },
  { source: "generic/bzip2", version: "1.0.8", licence: "bzip2-1.0.6" },
  { source: "github/cyan4973/xxhash", version: "0.8.1", licence: "BSD-2-Clause" },
  { source: "github/cyan4973/xxhash", version: "0.8.2", licence: "BSD-2-Clause" },
];

/**
 * @param {string} root - the repository, with a built dashboard
 * @returns {string} a CycloneDX document. It has no date or serial number, so equal builds give equal files.
 */
export function sbomOf(root) {
  const { name, version, license } = JSON.parse(readFileSync(join(root, "package.json"), "utf8"));
  const own = { ...npmComponent(name, version, license, "LICENSE"), type: "application" };

  const pageLicences = `${dashboardFolder}/LICENSES.md`;
  const headings = readFileSync(join(root, pageLicences), "utf8").matchAll(/^## (\S+) - (\S+) \((.+)\)$/gm);
  const inPage = [...headings].map(([, name = "", version = "", licence = ""]) =>
    npmComponent(name, version, licence, pageLicences),
  );

  const licences = `dist/${rocksLicences}`;
  const libraries = librariesOf(root).map(({ name, version, licence }) =>
    npmComponent(name, version, licence, licences),
  );
  const inLibraries = linked.map(({ source, version, licence }) => {
    const purl = version === undefined ? `pkg:${source}` : `pkg:${source}@${version}`;
    return component(source.replace(/.*\//, ""), version, purl, licence, licences);
  });

  const engine = JSON.parse(readFileSync(join(root, "node_modules", luaPackage, "package.json"), "utf8"));
  const lua = npmComponent(luaPackage, engine.version, engine.license, luaLicences);
  const inLua = component("lua", "5.1.5", "pkg:generic/lua@5.1.5", "MIT", luaLicences);

  /** @type {(user: { purl: string }, used: { purl: string }[]) => object} */
  const dependency = (user, used) => ({ ref: user.purl, dependsOn: used.map(({ purl }) => purl) });
  const sbom = {
    bomFormat: "CycloneDX",
    specVersion: "1.5",
    version: 1,
    metadata: { component: own },
    components: [...inPage, ...libraries, ...inLibraries, lua, inLua],
    dependencies: [
      dependency(own, [...inPage, ...libraries, lua]),
      dependency(lua, [inLua]),
      ...libraries.map((library) => dependency(library, inLibraries)),
    ],
  };
  return `${JSON.stringify(sbom, undefined, 2)}\n`;
}

/**
 * @param {string} name
 * @param {string} version
 * @param {string} licence
 * @param {string} licenceFile
 */
function npmComponent(name, version, licence, licenceFile) {
  return component(name, version, `pkg:npm/${name.replace("@", "%40")}@${version}`, licence, licenceFile);
}

/**
 * @param {string} name
 * @param {string | undefined} version
 * @param {string} purl - its package URL, by which scanners find advisories
 * @param {string} licence - an SPDX expression
 * @param {string} licenceFile - has the licence's text; relative to the package
 */
function component(name, version, purl, licence, licenceFile) {
  return {
    type: "library",
    "bom-ref": purl,
    name,
    version,
    purl,
    licenses: [{ expression: licence }],
    externalReferences: [{ type: "license", url: licenceFile }],
  };
}
