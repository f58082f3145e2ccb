// Bundles Kvorum's own modules into CommonJS scripts. Other packages still load from node_modules.
import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, isAbsolute, relative } from "node:path";
import { build, normalizePath } from "vite";

/**
 * Bundles the server, which starts faster as one script (ADR 69). Its loader passes `bundleUrl`.
 * @returns {Promise<string>} the file
 */
export function bundleServer() {
  return writeBundle("dist/node/server/start.js", "dist/node/server/bundle.cjs", {});
}

/**
 * Bundles `kvorum/testing` for test runners that cannot require an ES module. The client stays outside, so
 * that a test and its cluster use the same classes.
 * @returns {Promise<string>} the file
 */
export function bundleTesting() {
  return writeBundle("dist/sim/kit/mod.js", "dist/cjs/sim/kit/mod.js", {
    paths: { "#client": "../../client/mod.js" },
    intro: 'const bundleUrl = require("node:url").pathToFileURL(__filename).href;',
  });
}

/**
 * @param {string} entry - the entry file of RocksDB's threads, as a source or compiled
 * @returns {Promise<string>} the code that replaces storage/rocks/thread-script.ts
 */
export async function threadModule(entry) {
  return `export const threadScript = ${JSON.stringify(await bundle(entry, {}, []))};\n`;
}

/** @returns {Promise<string>} the code of the thread that runs Redis scripts */
export function luaThread() {
  return bundle("dist/router/compat/redis/scripts/thread-main.js", {}, [], true);
}

/** @typedef {{ paths?: Record<string, string>, intro?: string }} Output - `paths` maps remaining aliases */

/**
 * @param {string} entry
 * @param {string} file
 * @param {Output} output
 */
async function writeBundle(entry, file, output) {
  const code = await bundle(entry, output, [moduleUrls(dirname(file))]);
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, escapeWideCharacters(code));
  return file;
}

/**
 * V8 keeps a script's text in memory, with two bytes for every character if any one needs them.
 * @param {string} code - without comments and raw templates that have such characters
 */
function escapeWideCharacters(code) {
  return code.replace(/[\u0100-\uffff]/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`);
}

/**
 * @param {string} entry
 * @param {Output} output
 * @param {import("vite").Plugin[]} plugins
 * @param {boolean} [omitsUnused] - omit every module that the entry does not use
 * @returns {Promise<string>} the script
 */
async function bundle(entry, output, plugins, omitsUnused = false) {
  /** @param {string} specifier */
  const isPackage = (specifier) => !/^[.#\0]/.test(specifier) && !isAbsolute(specifier);
  const result = await build({
    configFile: false,
    publicDir: false,
    logLevel: "warn",
    plugins,
    ssr: {
      resolve: { conditions: entry.endsWith(".ts") ? ["source"] : [] },
    },
    build: {
      ssr: entry,
      write: false,
      minify: false,
      target: "esnext",
      rolldownOptions: {
        // A busy machine is no reason for a warning.
        checks: { pluginTimings: false },
        external: (specifier) => isPackage(specifier) || specifier in (output.paths ?? {}),
        // A test cluster decodes no file, and Jest could not require the ES modules of @exodus/bytes.
        treeshake: { moduleSideEffects: omitsUnused ? false : (id) => !id.startsWith("@exodus/bytes") },
        output: {
          ...output,
          format: "cjs",
          codeSplitting: false,
          strict: true,
          // V8 can treat a `const` as a constant in optimised code.
          topLevelVar: false,
          comments: false,
        },
      },
    },
  });
  return /** @type {import("vite").Rolldown.RolldownOutput} */ (result).output[0].code;
}

/**
 * Keeps `import.meta.url` of each module, which finds the dashboard and RocksDB's library by it.
 * @param {string} folder - of the bundle
 * @returns {import("vite").Plugin}
 */
function moduleUrls(folder) {
  return {
    name: "module-urls",
    transform(code, file) {
      if (!code.includes("import.meta.url")) return undefined;
      const path = JSON.stringify(normalizePath(relative(folder, file)));
      return code.replaceAll("import.meta.url", `new URL(${path}, bundleUrl).href`);
    },
  };
}
