import { readFileSync } from "node:fs";
import { expect, it } from "vitest";
import { libraryPath, loadBinding } from "../../storage/rocks/rocks-binding.ts";
import { libraryVersion } from "../../storage/rocks/rocks-platform.ts";
import { inspectedVersion, linked } from "./sbom.mjs";

it("the SBOM has the versions that RocksDB's library reports", () => {
  expect(inspectedVersion, "inspect the new library, and update sbom.mjs").toBe(libraryVersion);
  /** @param {string} name */
  const versionOf = (name) => linked.find(({ source }) => source.endsWith(`/${name}`))?.version;
  expect(loadBinding()).toHaveProperty("version", versionOf("rocksdb"));
  const library = readFileSync(libraryPath() ?? "");
  const missing = ["lz4", "zstd", "zlib", "bzip2"].filter((name) => !library.includes(`${versionOf(name)}`));
  expect(missing).toEqual([]);
});
