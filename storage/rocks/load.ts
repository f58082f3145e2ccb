import type { Engine } from "../engine.ts";
import { StorageError } from "../errors.ts";
import type { RocksOptions } from "./rocks.ts";

/**
 * `openRocks` of `rocks.ts`. The native library is loaded here, so that clusters in memory run where there is none.
 * @throws StorageError as that does, and `open_failed` where the library does not load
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
