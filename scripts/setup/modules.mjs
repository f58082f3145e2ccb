// The import graph of the compiler's output. That output has one import per line, so patterns suffice to find
// them.
import { existsSync, readFileSync } from "node:fs";
import { join, posix } from "node:path";

/** A static import or export, a dynamic import or import type, or a `require`. Group 2 is the specifier. */
const importPattern = /(^(?:import|export) [^"\n]*from |^import |\b(?:import|require)\()"([^"\n]+)"/gm;

/** @typedef {Readonly<Record<string, { default: string }>>} Imports - the field `imports` of package.json */

/**
 * @param {string} code
 * @returns {string[]} the specifiers that it imports
 */
export function specifiersOf(code) {
  return [...code.matchAll(importPattern)].map((match) => match[2] ?? "");
}

/**
 * @param {string} file - the importer, relative to the repository
 * @param {string} specifier
 * @param {Imports} imports
 * @returns {string | undefined} the imported file without its extension; undefined for a module of another
 *   package
 */
function stemOf(file, specifier, imports) {
  const path = specifier.startsWith(".")
    ? posix.join(posix.dirname(file), specifier)
    : imports[specifier]?.default;
  return path === undefined ? undefined : posix.normalize(path).replace(/\.[jt]s$/, "");
}

/**
 * @param {string} root - the repository
 * @param {readonly string[]} entries - `.js` and `.d.ts` files, relative to `root`
 * @param {Imports} imports
 * @returns {Set<string>} the entries and all files that they import, directly or not
 */
export function reachableFrom(root, entries, imports) {
  const files = new Set(entries.map((entry) => posix.normalize(entry)));
  for (const file of files) {
    for (const specifier of specifiersOf(readFileSync(join(root, file), "utf8"))) {
      const stem = stemOf(file, specifier, imports);
      const imported = stem + (file.endsWith(".d.ts") ? ".d.ts" : ".js");
      // The compiler has checked the real imports. A match that names no file is in a comment or a string.
      if (stem !== undefined && existsSync(join(root, imported))) files.add(imported);
    }
  }
  return files;
}

/**
 * Rewrites imports within the package to relative `.js` paths. Older resolvers, such as TypeScript's
 * `moduleResolution: node`, do not know the field `imports`.
 * @param {string} file - where the code is in `dist/`
 * @param {string} code
 * @param {Imports} imports
 * @returns {string}
 */
export function withRelativeImports(file, code, imports) {
  return code.replace(importPattern, (whole, before, specifier) => {
    const stem = stemOf(file, specifier, imports);
    if (stem === undefined) return whole;
    const path = posix.relative(posix.dirname(file), stem);
    return `${before}"${path.startsWith("../") ? "" : "./"}${path}.js"`;
  });
}
