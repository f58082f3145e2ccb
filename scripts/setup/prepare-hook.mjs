// A checkout needs npm's `prepare` hook, the only one that builds it for an install by path or git URL. npm
// warns of that hook in an installed tarball, and packs package.json as it is. The hook is therefore removed
// from the file for the duration of a pack (ADR 21).
import { readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";

const prepareLine = /^ *"prepare": .*\r?\n/m;
const prepackLine = /^ *"prepack": .*\r?\n/m;

/** @param {string} text - of a manifest */
export function withoutPrepare(text) {
  return text.replace(prepareLine, "");
}

/**
 * The hook differs from `prepack` only in its mode, so no copy of it is kept.
 * @param {string} text - of a manifest
 */
export function withPrepare(text) {
  if (prepareLine.test(text)) return text;
  return text.replace(
    prepackLine,
    (line) => line.replace(/"prepack"(.*) pack"/, '"prepare"$1 prepare"') + line,
  );
}

/**
 * @param {string} folder - of a package
 * @param {(text: string) => string} change
 */
export function changeManifest(folder, change) {
  const path = join(folder, "package.json");
  const text = readFileSync(path, "utf8");
  if (change(text) === text) return;
  // A starting node must not read half a file.
  writeFileSync(`${path}.new`, change(text));
  renameSync(`${path}.new`, path);
}
