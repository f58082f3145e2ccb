// The paths that several steps of the build share, relative to the repository.

/** The package `kvorum-client`. */
export const clientPackage = "packages/client";

/** What vite builds from web/. All of it is shipped. */
export const dashboardFolder = "dist/web";

/** Lists the third-party code in the package, in the format CycloneDX. */
export const sbomFile = "dist/sbom.cdx.json";

/** The licences of RocksDB's libraries. The build copies the file to the same path in dist/. */
export const rocksLicences = "storage/rocks/LICENSES.txt";

export const compilerScript = "node_modules/typescript/bin/tsc";

/** The thread that runs Redis scripts, and the files of its engine. */
export const luaFolder = "dist/lua";
export const luaLicences = `${luaFolder}/LICENSES.md`;

/** The build bundles it into the thread that runs scripts. */
export const luaPackage = "lua-redis-wasm";
