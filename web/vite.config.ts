import { fileURLToPath } from "node:url";
import { brotliCompressSync, gzipSync } from "node:zlib";
import { defaultClientConditions, defineConfig, type Plugin } from "vite";

/** Replaces each served file by its two compressed forms, so that a node compresses nothing. */
const precompress: Plugin = {
  name: "precompress",
  generateBundle: {
    order: "post",
    handler(_options, bundle) {
      for (const [name, file] of Object.entries(bundle)) {
        if (name.endsWith(".md")) continue;
        const content = file.type === "chunk" ? file.code : file.source;
        this.emitFile({ type: "asset", fileName: `${name}.br`, source: brotliCompressSync(content) });
        this.emitFile({ type: "asset", fileName: `${name}.gz`, source: gzipSync(content, { level: 9 }) });
        delete bundle[name];
      }
    },
  },
};

export default defineConfig({
  root: fileURLToPath(new URL(".", import.meta.url)),
  // Relative URLs also work behind a proxy that adds a path prefix.
  base: "./",
  logLevel: "warn",
  resolve: { conditions: ["source", ...defaultClientConditions] },
  plugins: [precompress],
  build: {
    outDir: "../dist/web",
    emptyOutDir: true,
    assetsDir: "dashboard",
    // The content security policy allows no data: URL.
    assetsInlineLimit: 0,
    modulePreload: false,
    // A busy machine is no reason for a warning.
    rolldownOptions: { checks: { pluginTimings: false } },
    license: { fileName: "LICENSES.md" },
  },
});
