import { expect, it } from "vitest";
import { LeasedKeys, leasedKeysMax } from "./leased-keys.ts";

const key = Buffer.from("key");

it("reports a lease once, when its key is overwritten or moved", () => {
  const keys = new LeasedKeys();
  const left = ["a", "a", "b", undefined, undefined].map((lease) => keys.written(1, key, lease));
  expect(left).toEqual([undefined, undefined, "a", "b", undefined]);
});

it("tells keyspaces apart", () => {
  const keys = new LeasedKeys();
  keys.written(1, key, "a");
  expect([keys.written(2, key, undefined), keys.written(1, key, undefined)]).toEqual([undefined, "a"]);
});

it("forgets the oldest keys beyond its limit", () => {
  const keys = new LeasedKeys();
  const count = leasedKeysMax + 100;
  for (let i = 0; i < count; i++) keys.written(1, Buffer.from(`${i}`), "a");
  const left = [0, count / 2, count - 1].map((i) => keys.written(1, Buffer.from(`${i}`), undefined));
  expect(left).toEqual([undefined, "a", "a"]);
});
