import { createHash } from "node:crypto";
import { latin1Of } from "#proto";
import type { Script } from "./batch.ts";

export const cacheLimits = { scriptsMax: 4_096, bytesMax: 16_777_216 } as const;

/**
 * The scripts that this process has received, for `EVALSHA`. Each owner has its own, so that no token can
 * run, find or flush those of another. Beyond its limits, the cache drops the least recently used.
 */
export class ScriptCache {
  /** By the hash and the owner, the most recently used last. */
  readonly #sources = new Map<string, string>();
  #bytes = 0;

  add(owner: string, bytes: Uint8Array): Script {
    const sha = createHash("sha1").update(bytes).digest("hex");
    const known = this.find(owner, sha);
    // Two texts can have the same SHA-1.
    const source = latin1Of(bytes);
    if (known?.source === source) return known;
    this.remove(owner, sha);
    this.#sources.set(sha + owner, source);
    this.#bytes += source.length;
    for (const name of this.#sources.keys()) {
      if (this.#sources.size <= cacheLimits.scriptsMax && this.#bytes <= cacheLimits.bytesMax) break;
      this.#drop(name);
    }
    return { source, sha };
  }

  /** @param sha - 40 characters */
  find(owner: string, sha: string): Script | undefined {
    const source = this.#sources.get(sha + owner);
    if (source === undefined) return undefined;
    this.#sources.delete(sha + owner);
    this.#sources.set(sha + owner, source);
    return { source, sha };
  }

  remove(owner: string, sha: string): void {
    this.#drop(sha + owner);
  }

  flush(owner: string): void {
    for (const name of this.#sources.keys()) if (name.slice(40) === owner) this.#drop(name);
  }

  #drop(name: string): void {
    this.#bytes -= this.#sources.get(name)?.length ?? 0;
    this.#sources.delete(name);
  }
}
