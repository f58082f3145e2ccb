/**
 * Loads the server from the build's bundle, with V8's code cache if there is a valid one. That takes a
 * fraction of the CPU time of loading its modules one by one (ADR 69).
 * @module
 */
import { existsSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { fileURLToPath, pathToFileURL } from "node:url";
import { setFlagsFromString } from "node:v8";
import { Script } from "node:vm";
import { crc32 } from "node:zlib";

export type Server = typeof import("#node/server");

/** Written by scripts/setup/bundle.mjs. It does not exist beside the sources. */
export const serverBundle: string = fileURLToPath(
  new URL("../../../node/server/bundle.cjs", import.meta.url),
);

/** A cache file is `u32 checksum | V8's data`. */
const checksumBytes = 4;

/** With `node --enable-source-maps`, it loads the modules, so that stack traces name their files. */
export async function loadServer(): Promise<Server> {
  if (process.sourceMapsEnabled || !existsSync(serverBundle)) return await import("#node/server");
  return runBundle(serverBundle).exports as Server;
}

/** Runs a CommonJS script. V8 rejects the cache if the process has other V8 flags than its writer had. */
export function runBundle(path: string): { readonly exports: unknown; readonly usedCache: boolean } {
  const source = readFileSync(path);
  const cachedData = readCodeCache(path, source);
  const script = compile(path, source, cachedData);
  const exports = {};
  script.runInThisContext()(exports, createRequire(path), pathToFileURL(path).href);
  return { exports, usedCache: script.cachedDataRejected === false };
}

/** Compiles all functions of a script, so that no request has to wait for that, and stores the result. */
export function writeCodeCache(path: string): void {
  const source = readFileSync(path);
  setFlagsFromString("--no-lazy");
  const script = compile(path, source, undefined);
  // The cache records the flags, which must be those of its readers.
  setFlagsFromString("--lazy");
  const data = script.createCachedData();
  const checksum = Buffer.alloc(checksumBytes);
  checksum.writeUInt32LE(checksumOf(source, data));
  const temporary = `${cachePathOf(path)}.${process.pid}`;
  writeFileSync(temporary, Buffer.concat([checksum, data]));
  renameSync(temporary, cachePathOf(path));
}

function compile(filename: string, source: Buffer, cachedData: Buffer | undefined): Script {
  return new Script(`(function (exports, require, bundleUrl) {${source}\n})`, { filename, cachedData });
}

/** @returns undefined if the cache is missing, unreadable, damaged, or made for another script or Node */
function readCodeCache(path: string, source: Buffer): Buffer | undefined {
  let file: Buffer;
  try {
    file = readFileSync(cachePathOf(path));
  } catch {
    return undefined;
  }
  const data = file.subarray(checksumBytes);
  return data.length > 0 && file.readUInt32LE() === checksumOf(source, data) ? data : undefined;
}

/** V8 compares only the length of the source, and would run a damaged cache or that of another build. */
function checksumOf(source: Buffer, data: Buffer): number {
  const runtime = crc32(`${process.version} ${process.platform} ${process.arch}`);
  return crc32(data, crc32(source, runtime));
}

function cachePathOf(path: string): string {
  return `${path}.cache`;
}
