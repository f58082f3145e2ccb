import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { expect, it, onTestFinished } from "vitest";
import { runBundle, writeCodeCache } from "./bundle.ts";

function scriptOf(source: string): string {
  const folder = mkdtempSync(join(tmpdir(), "kvorum-bundle-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const path = join(folder, "bundle.cjs");
  writeFileSync(path, source);
  return path;
}

it("runs a script without a cache, and then with the one that was written", () => {
  const path = scriptOf('exports.sep = require("node:path").sep; exports.url = bundleUrl; // end');
  const exports = { sep: "/", url: pathToFileURL(path).href };
  expect(runBundle(path)).toEqual({ exports, usedCache: false });
  writeCodeCache(path);
  expect(runBundle(path)).toEqual({ exports, usedCache: true });
});

it("ignores the cache of another script of the same length", () => {
  const path = scriptOf("exports.build = 1;");
  writeCodeCache(path);
  writeFileSync(path, "exports.build = 2;");
  expect(runBundle(path)).toEqual({ exports: { build: 2 }, usedCache: false });
});

it("ignores a cache that is damaged or cut short", () => {
  const path = scriptOf("exports.build = 1;");
  writeCodeCache(path);
  const cache = readFileSync(`${path}.cache`);
  const flipped = cache.map((byte, at) => (at === cache.length - 20 ? byte ^ 1 : byte));
  for (const bytes of [flipped, cache.subarray(0, 100), cache.subarray(0, 2)]) {
    writeFileSync(`${path}.cache`, bytes);
    expect(runBundle(path)).toEqual({ exports: { build: 1 }, usedCache: false });
  }
});
