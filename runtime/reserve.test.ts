import { expect, it } from "vitest";
import { Places } from "./reserve.ts";

function takeAll(places: Places, principal: string): (() => void)[] {
  const taken: (() => void)[] = [];
  while (places.rejectionOf(principal) === undefined) taken.push(places.take(principal));
  return taken;
}

it("R86: one principal gets exactly the limit, and each further one half of the remaining reserve", () => {
  const places = new Places(5_000, "watches are open");
  const counts = ["a", "b", "c", "d", "a"].map((name) => takeAll(places, name).length);
  expect(counts).toEqual([5_000, 625, 312, 156, 0]);
  expect(places.rejectionOf("b")).toBe(
    "6093 watches are open on this node, 625 of them for b; the limit is 5000",
  );
});

it("frees a place once, however often it is told to", () => {
  const places = new Places(2, "watches are open");
  const [free] = takeAll(places, "a");
  free?.();
  free?.();
  expect(takeAll(places, "a")).toHaveLength(1);
});
