import { expect, it, onTestFinished, vi } from "vitest";
import { KvorumError } from "./base/errors.ts";
import { type Addresses, Kvorum, type KvorumOptions } from "./kvorum.ts";

it.each<[Addresses | KvorumOptions, string[]]>([
  [
    ["http://a:1", "b:2,https://c:3"],
    ["http://a:1", "http://b:2", "https://c:3"],
  ],
  [new URL("http://a:1"), ["http://a:1"]],
  [{ urls: [new URL("http://a:1")] }, ["http://a:1"]],
  [{ url: "HTTP://a:1" }, ["http://a:1"]],
])("the addresses %j are used, and not the default", async (argument, origins) => {
  const received: string[] = [];
  const fetched = vi.spyOn(globalThis, "fetch").mockImplementation((url) => {
    received.push(new URL(String(url)).origin);
    return Promise.resolve(new Response("{}", { status: received.length < origins.length ? 503 : 200 }));
  });
  onTestFinished(() => fetched.mockRestore());
  await new Kvorum(argument).get("a");
  expect(received.sort()).toEqual(origins);
});

it.each<[unknown]>([[[]], [7401], [[7401]], [{ urls: [] }]])("%j is rejected as an address", (argument) => {
  expect(() => new Kvorum(argument as Addresses)).toThrow(/address/);
});

it("instanceof KvorumError holds across copies of the module, and a subclass stays distinct", async () => {
  // The query makes it a second instance of the module.
  const copy = "./base/errors.ts?copy";
  const other: typeof import("./base/errors.ts") = await import(copy);
  class Special extends KvorumError {}
  expect(other.KvorumError).not.toBe(KvorumError);
  const values = [new other.KvorumError("timeout", ""), new Special("timeout", ""), new Error(), null];
  expect(values.map((value) => value instanceof KvorumError)).toEqual([true, true, false, false]);
  expect(values.map((value) => value instanceof Special)).toEqual([false, true, false, false]);
});
