import { expect, it } from "vitest";
import { hashOfKey } from "./key-hash.ts";
import { KeyMap } from "./key-map.ts";

/** Two keys with one hash, found by the birthday paradox. */
function collidingKeys(): [Uint8Array, Uint8Array] {
  const seen = new Map<number, Uint8Array>();
  for (let i = 0; ; i++) {
    const key = Buffer.from(Math.imul(i, 0x9e3779b1).toString(36));
    const other = seen.getOrInsert(hashOfKey(key, 0, key.length), key);
    if (other !== key) return [other, key];
  }
}

it("keeps the latest item of each key, also of keys whose hashes collide", () => {
  const [a, b] = collidingKeys();
  const map = new KeyMap<{ key: Uint8Array; value: number }>();
  map.set({ key: a, value: 1 });
  expect(map.get(b)).toBeUndefined();
  for (const [value, key] of [b, Uint8Array.from(a), Uint8Array.from(b)].entries()) map.set({ key, value });
  expect([a, b].map((key) => map.get(key)?.value)).toEqual([1, 2]);
  expect([...map.values()].map(({ value }) => value)).toEqual([1, 2]);
});
