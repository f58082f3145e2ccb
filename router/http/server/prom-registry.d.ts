/** prom-client's entry point also loads all its collectors, which would slow a node's start. */
declare module "prom-client/lib/registry.js" {
  // biome-ignore lint/style/noDefaultExport: the file is CommonJS, and exports only this class
  export { Registry as default } from "prom-client";
}
