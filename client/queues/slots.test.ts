import { expect, it } from "vitest";
import { ClientBug } from "../base/invariant.ts";
import { Slots } from "./slots.ts";

it("a slot that is released twice is reported, and does not raise the concurrency", () => {
  const slots = new Slots(2);
  slots.free -= 1;
  slots.notify(1);
  expect(() => slots.notify(1)).toThrow(ClientBug);
  expect(slots.free).toBe(2);
});
