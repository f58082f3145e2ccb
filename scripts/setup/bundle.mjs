// Bundles compiled modules, with all that they import, into CommonJS scripts.
import { basename, dirname, relative } from "node:path";
import { build, normalizePath } from "vite";

/**
 * Bundles the server, which starts faster as one script (ADR 69). Its loader passes `bundleUrl`.
 * @returns {Promise<string>} the file
 */
export function bundleServer() {
  return bundle("dist/node/server/start.js", "dist/node/server/bundle.cjs", {});
}

/**
 * Bundles `kvorum/testing` for test runners that cannot require an ES module. The client stays outside, so
 * that a test and its cluster use the same classes.
 * @returns {Promise<string>} the file
 */
export function bundleTesting() {
  return bundle("dist/sim/kit/mod.js", "dist/cjs/sim/kit/mod.js", {
    paths: { "#client": "../../client/mod.js" },
    intro: 'const bundleUrl = require("node:url").pathToFileURL(__filename).href;',
  });
}

/**
 * @param {string} entry
 * @param {string} file
 * @param {{ paths?: Record<string, string>, intro?: string }} output - `paths` maps the imports that remain
 */
async function bundle(entry, file, output) {
  await build({
    configFile: false,
    publicDir: false,
    logLevel: "warn",
    plugins: [moduleUrls(dirname(file))],
    ssr: { noExternal: true },
    build: {
      ssr: entry,
      outDir: dirname(file),
      emptyOutDir: false,
      minify: false,
      target: "esnext",
      rolldownOptions: {
        // A busy machine is no reason for a warning.
        checks: { pluginTimings: false },
        external: Object.keys(output.paths ?? {}),
        output: {
          ...output,
          format: "cjs",
          entryFileNames: basename(file),
          codeSplitting: false,
          strict: true,
          // V8 can treat a `const` as a constant in optimised code.
          topLevelVar: false,
          comments: { legal: true, annotation: false, jsdoc: false },
        },
      },
    },
  });
  return file;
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
