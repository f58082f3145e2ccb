import { expect, it } from "vitest";
import { cacheRequestCodec, cacheResponseCodec } from "#proto";
import { SharedCache } from "./shared-cache.ts";

const alone = { register: () => {}, request: () => {} };
const namesOf = (cache: SharedCache, owner: string): string =>
  [..."abcdef"].filter((name) => cache.get(owner, name) !== undefined).join("");

it.each([
  { entriesMax: 4, bytesMax: 100 },
  { entriesMax: 100, bytesMax: 8 },
])("R135: beyond %o, the largest owner loses its least recently used entry", (limits) => {
  const cache = new SharedCache("test", limits, alone);
  cache.set("bob", "a", "12");
  for (const name of "abc") cache.set("ann", name, "12");
  cache.get("ann", "a");
  for (const name of "de") cache.set("ann", name, "12");
  expect([namesOf(cache, "ann"), namesOf(cache, "bob")]).toEqual(["ade", "a"]);
});

it("the messages keep their bytes", () => {
  const request = { cache: "c", owner: "o", action: "get", names: ["n"] };
  const response = { entries: [["n", "\xff"]], routers: ["r"] } as const;
  const [sent, received] = ["94a163a16fa367657491a16e", "929192a16ea2c3bf91a172"];
  expect(Buffer.from(cacheRequestCodec.encode(request)).toString("hex")).toBe(sent);
  expect(Buffer.from(cacheResponseCodec.encode(response)).toString("hex")).toBe(received);
  expect(cacheRequestCodec.decode(Buffer.from(sent, "hex"))).toEqual(request);
  expect(cacheResponseCodec.decode(Buffer.from(received, "hex"))).toEqual(response);
});
