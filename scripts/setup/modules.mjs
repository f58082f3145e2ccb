// Follows the imports of the compiler's output, and resolves Kvorum's own aliases in it. Paths are relative
// to the repository, which is the working directory.
import { readFileSync } from "node:fs";
import { posix } from "node:path";
import { parseSync, Visitor } from "vite";

/** @typedef {{ specifier: string, start: number, end: number }} Import - the range includes the quotes */

/** @type {Readonly<Record<string, { default: string, node?: string }>>} */
const aliases = JSON.parse(readFileSync("package.json", "utf8")).imports;

/**
 * @param {string} file - a `.js` or `.d.ts` file
 * @param {string} code
 * @returns {Import[]} its imports, re-exports and `require` calls that have a literal specifier, in order
 */
export function importsOf(file, code) {
  /** @type {Import[]} */
  const found = [];
  /** @param {import("vite").ESTree.Node | null | undefined} node */
  const add = (node) => {
    if (node?.type === "Literal" && typeof node.value === "string")
      found.push({ specifier: node.value, start: node.start, end: node.end });
  };
  const { program, errors } = parseSync(file, code);
  if (errors[0] !== undefined) throw new Error(`${file}: ${errors[0].message}`);
  new Visitor({
    ImportDeclaration: (node) => add(node.source),
    ImportExpression: (node) => add(node.source),
    TSImportType: (node) => add(node.source),
    ExportNamedDeclaration: (node) => add(node.source),
    ExportAllDeclaration: (node) => add(node.source),
    CallExpression(node) {
      if (node.callee.type === "Identifier" && node.callee.name === "require") add(node.arguments[0]);
    },
  }).visit(program);
  return found;
}

/**
 * @param {string} file - the importer
 * @param {string} specifier
 * @returns {string | undefined} the `.js` file of a path or an alias; undefined for another package
 */
function resolveImport(file, specifier) {
  const path = specifier.startsWith(".") ? posix.join(file, "..", specifier) : aliases[specifier]?.default;
  return path === undefined ? undefined : posix.normalize(path).replace(/\.ts$/, ".js");
}

/**
 * @param {readonly string[]} entries - `.js` and `.d.ts` files
 * @param {(file: string) => boolean} [isLeftOut]
 * @returns {Set<string>} the entries and all files that they reach
 */
export function reachedFrom(entries, isLeftOut = () => false) {
  const files = new Set(entries.map((entry) => posix.normalize(entry)));
  for (const file of files) {
    for (const { specifier } of importsOf(file, readFileSync(file, "utf8"))) {
      const imported = resolveImport(file, specifier);
      if (imported === undefined || isLeftOut(imported)) continue;
      files.add(file.endsWith(".d.ts") ? imported.replace(/\.js$/, ".d.ts") : imported);
    }
  }
  return files;
}

/**
 * Replaces aliases by relative paths, because older resolvers, such as TypeScript's `moduleResolution: node`,
 * do not know the field `imports`. Code keeps an alias whose target depends on the runtime.
 * @param {string} file - where the code is in `dist/`
 * @param {string} code
 * @returns {string}
 */
export function withoutAliases(file, code) {
  let redirected = code;
  for (const { specifier, start, end } of importsOf(file, code).reverse()) {
    const target = resolveImport(file, specifier);
    if (target === undefined || (aliases[specifier]?.node && file.endsWith(".js"))) continue;
    const path = posix.relative(posix.dirname(file), target);
    const literal = JSON.stringify(path.startsWith("../") ? path : `./${path}`);
    redirected = redirected.slice(0, start) + literal + redirected.slice(end);
  }
  return redirected;
}
