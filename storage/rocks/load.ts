import type { Engine } from "../engine.ts";
import { StorageError } from "../errors.ts";
import type { RocksOptions } from "./rocks.ts";

/**
 * Loads the native library on demand and calls `openRocks` of `rocks.ts`. In-memory clusters therefore run on platforms
 * that have no native library.
 * @throws StorageError as that function does, and `open_failed` if the library fails to load
 */
export async function openRocks(dir: string, options: RocksOptions): Promise<Engine> {
  const rocks = await import("./rocks.ts").catch((error: unknown) => {
    throw new StorageError(
      "open_failed",
      "RocksDB failed to load: it is prebuilt only for linux-x64 (glibc) and darwin-arm64. Run nodes there or in " +
        "a linux/amd64 container; the client and test clusters do not need RocksDB",
      error,
    );
  });
  return await rocks.openRocks(dir, options);
}
