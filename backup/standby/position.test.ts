import { expect, it } from "vitest";
import { isAfter, type Place, placeAfter } from "./position.ts";

it("R82: each transaction leads to a later place, which counts those of its time", () => {
  const places: Place[] = [{ time: 10, beyond: 0 }];
  for (const micros of [11, 11, 12, 20, 20]) places.push(placeAfter(places.at(-1)!, micros));
  expect(places.map(({ time, beyond }) => `${time}+${beyond}`).join(" ")).toBe(
    "10+0 10+1 10+2 11+1 19+1 19+2",
  );
  for (const [i, place] of places.entries())
    expect(places.map((other) => isAfter(place, other))).toEqual(places.map((_, k) => i > k));
});

it("R82: a transaction up to the place's time is a bug", () => {
  expect(() => placeAfter({ time: 10, beyond: 1 }, 10)).toThrow("in the order of their times");
});
