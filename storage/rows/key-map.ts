import { equalBytes } from "#proto";
import { hashOfKey } from "./key-hash.ts";
import { keyText } from "./key-text.ts";

/**
 * Items by their byte keys. It finds them by a hash, because a string for each lookup costs more than the
 * rest of a put's apply. Keys whose hashes collide fall back to strings, so chosen keys cannot slow it down.
 */
export class KeyMap<Item extends { readonly key: Uint8Array }> {
  readonly #byHash = new Map<number, Item>();
  #collided: Map<string, Item> | undefined;

  get isEmpty(): boolean {
    return this.#byHash.size === 0;
  }

  get(key: Uint8Array): Item | undefined {
    if (this.isEmpty) return undefined;
    const item = this.#byHash.get(hashOf(key));
    return item === undefined || equalBytes(item.key, key) ? item : this.#collided?.get(keyText(key));
  }

  set(item: Item): void {
    const hash = hashOf(item.key);
    const other = this.#byHash.get(hash);
    if (other === undefined || equalBytes(other.key, item.key)) this.#byHash.set(hash, item);
    else {
      this.#collided ??= new Map();
      this.#collided.set(keyText(item.key), item);
    }
  }

  *values(): Generator<Item> {
    yield* this.#byHash.values();
    if (this.#collided !== undefined) yield* this.#collided.values();
  }
}

function hashOf(key: Uint8Array): number {
  return hashOfKey(key, 0, key.length);
}
