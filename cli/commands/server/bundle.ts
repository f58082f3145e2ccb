/**
 * Loads the server from the build's bundle, which takes less CPU time than loading its modules one by one
 * (ADR 69).
 * @module
 */
import { existsSync, readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { fileURLToPath } from "node:url";
import { compileFunction } from "node:vm";

export type Server = typeof import("#node/server");

/** Written by scripts/setup/bundle.mjs. It does not exist beside the sources. */
const bundleUrl = new URL("../../../node/server/bundle.cjs", import.meta.url);

/** With `node --enable-source-maps`, it loads the modules, so that stack traces name their files. */
export async function loadServer(): Promise<Server> {
  const filename = fileURLToPath(bundleUrl);
  if (process.sourceMapsEnabled || !existsSync(filename)) return await import("#node/server");
  const exports = {};
  const run = compileFunction(readFileSync(filename, "utf8"), ["exports", "require", "bundleUrl"], {
    filename,
  });
  run(exports, createRequire(filename), bundleUrl.href);
  return exports as Server;
}
