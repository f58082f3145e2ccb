// Compiles the third-party packages of the server and the command into dist/vendor/, so that every package
// manager installs the versions of the lock file (ADR 21).
import { createHash } from "node:crypto";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { isBuiltin } from "node:module";
import { build } from "vite";
import { redirectImports, resolveImport } from "./modules.mjs";

export const vendorFolder = "dist/vendor";

/** @param {string} file */
export const isVendored = (file) => file.startsWith(`${vendorFolder}/`);

/**
 * Compiles each package that the shipped code imports, and redirects those imports to the result.
 * @param {ReadonlyMap<string, readonly string[]>} graph - the shipped files with their specifiers
 * @param {readonly string[]} installed - the packages that the user's package manager provides instead
 */
export async function vendorPackages(graph, installed) {
  /** @param {string} specifier */
  const needsCopy = (specifier) =>
    !/^[.#]/.test(specifier) &&
    !isBuiltin(specifier) &&
    !installed.some((name) => `${specifier}/`.startsWith(`${name}/`));
  /** @param {string} specifier */
  const copyOf = (specifier) => (needsCopy(specifier) ? `${vendorFolder}/${specifier}.js` : undefined);

  const scripts = [...graph].filter(([file]) => file.endsWith(".js"));
  // A file that the compiler has not written again was redirected by an earlier build.
  const targets = scripts.flatMap(([file, specifiers]) =>
    specifiers.flatMap((specifier) => copyOf(specifier) ?? resolveImport(file, specifier) ?? []),
  );
  const copies = [...new Set(targets.filter(isVendored))].sort();
  await compile(copies.map((file) => file.slice(`${vendorFolder}/`.length, -".js".length)));
  for (const [file, specifiers] of scripts)
    if (specifiers.some(needsCopy))
      writeFileSync(file, redirectImports(file, readFileSync(file, "utf8"), copyOf));
}

/** @param {readonly string[]} specifiers - each becomes an ES module; they share their common code */
async function compile(specifiers) {
  const inputs = [specifiers, readFileSync("package-lock.json"), readFileSync(import.meta.filename)];
  const digest = createHash("sha256").update(inputs.join()).digest("hex");
  const stamp = `${vendorFolder}/.inputs`;
  if (existsSync(stamp) && readFileSync(stamp, "utf8") === digest) return;
  await build({
    configFile: false,
    publicDir: false,
    logLevel: "warn",
    plugins: [entries],
    // These select the files that Node loads, and not those that a package has for bundlers.
    ssr: { noExternal: true, resolve: { conditions: ["node"], mainFields: ["main"] } },
    build: {
      ssr: true,
      outDir: vendorFolder,
      minify: false,
      target: "esnext",
      license: { fileName: "LICENSES.md" },
      rolldownOptions: {
        // A busy machine is no reason for a warning.
        checks: { pluginTimings: false },
        input: Object.fromEntries(specifiers.map((name) => [name, entryPrefix + name + entrySuffix])),
        output: {
          entryFileNames: "[name].js",
          chunkFileNames: "shared/[name]-[hash].js",
          // Some packages name their errors after the class.
          keepNames: true,
          comments: { legal: true, jsdoc: false },
        },
      },
    },
  });
  writeFileSync(stamp, digest);
}

const entryPrefix = "vendor:";
/** With this extension, the default export of a CommonJS package is what it is in Node. */
const entrySuffix = ".mjs";

/**
 * Provides modules that re-export a package name by name, because the bundler cannot expand `export *` of
 * CommonJS.
 * @type {import("vite").Plugin}
 */
const entries = {
  name: "vendor-entries",
  enforce: "pre",
  resolveId: (id) => (id.startsWith(entryPrefix) ? id : undefined),
  async load(id) {
    if (!id.startsWith(entryPrefix)) return undefined;
    const specifier = id.slice(entryPrefix.length, -entrySuffix.length);
    const exported = Object.keys(await import(specifier));
    const names = exported.filter((name) => name !== "__esModule" && name !== "module.exports");
    return `export { ${names.join(", ")} } from ${JSON.stringify(specifier)};`;
  },
};
