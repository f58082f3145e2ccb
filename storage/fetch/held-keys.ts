import { missed } from "../contract/fetch.ts";
import type { Span } from "../rows/spans.ts";

interface HeldKey {
  /** `missed` until the first read or write of the key completes. */
  value: Uint8Array | undefined | typeof missed;
  holders: number;
}

/**
 * The fetched keys of one family, shared by all fetches. A key is held from before its read starts, and takes
 * the value of every write from then on. A read that a write has overtaken is therefore ignored (R101).
 */
export class HeldKeys {
  readonly #keys: Map<string, HeldKey> = new Map();

  get isEmpty(): boolean {
    return this.#keys.size === 0;
  }

  hasAnyIn({ start, end }: Span): boolean {
    for (const key of this.#keys.keys()) if (key >= start && key < end) return true;
    return false;
  }

  get(key: string): Uint8Array | undefined | typeof missed {
    const held = this.#keys.get(key);
    return held === undefined ? missed : held.value;
  }

  hold(key: string): void {
    const held = this.#keys.getOrInsert(key, { value: missed, holders: 0 });
    held.holders += 1;
  }

  release(key: string): void {
    const held = this.#keys.get(key) as HeldKey;
    held.holders -= 1;
    if (held.holders === 0) this.#keys.delete(key);
  }

  /** Records the result of a read. The caller must have held the key since that read started. */
  fetched(key: string, value: Uint8Array | undefined): void {
    const held = this.#keys.get(key) as HeldKey;
    if (held.value === missed) held.value = value;
  }

  written(key: string, value: Uint8Array | undefined): void {
    const held = this.#keys.get(key);
    if (held !== undefined) held.value = value;
  }
}
