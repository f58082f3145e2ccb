// Bundles the compiled server with its dependencies into one script (ADR 69). The build runs this file as a
// program in the repository, because vite is not installed yet when the set-up loads its own modules.
import { join, relative } from "node:path";
import { build } from "vite";

const root = process.cwd();
const folder = join(root, "dist/node/server");

/**
 * Keeps `import.meta.url` of each module, which finds the dashboard and RocksDB's library by it.
 * @type {import("vite").Plugin}
 */
const moduleUrls = {
  name: "module-urls",
  transform(code, file) {
    if (!code.includes("import.meta.url")) return undefined;
    const path = JSON.stringify(relative(folder, file));
    return code.replaceAll("import.meta.url", `new URL(${path}, bundleUrl).href`);
  },
};

await build({
  root,
  configFile: false,
  publicDir: false,
  logLevel: "warn",
  plugins: [moduleUrls],
  ssr: { noExternal: true },
  build: {
    ssr: join(folder, "start.js"),
    outDir: folder,
    emptyOutDir: false,
    minify: false,
    target: "esnext",
    rolldownOptions: {
      output: {
        format: "cjs",
        entryFileNames: "bundle.cjs",
        codeSplitting: false,
        strict: true,
        // V8 can treat a `const` as a constant in optimised code.
        topLevelVar: false,
        comments: { legal: true, annotation: false, jsdoc: false },
      },
    },
  },
});
