/** Node's cache of compiled modules, which Node 20 lacks. It shortens a node's start. @module */
import module from "node:module";
import { fileURLToPath } from "node:url";

interface CompileCache {
  enableCompileCache?(directory: string): unknown;
  flushCompileCache?(): void;
}

const cache = module as CompileCache;

/**
 * Keeps the cache in the installation, and has no effect if that is read-only. In Node's default, the shared
 * temporary directory, another user could replace the cached code. `NODE_COMPILE_CACHE` takes precedence.
 */
export function enableCompileCache(): void {
  cache.enableCompileCache?.(fileURLToPath(new URL("../.compile-cache", import.meta.url)));
}

/** Writes the cache now. Node otherwise does so at the exit, after a server has changed V8's flags. */
export function flushCompileCache(): void {
  cache.flushCompileCache?.();
}
