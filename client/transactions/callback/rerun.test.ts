import { expect, it } from "vitest";
import { planRerun } from "./rerun.ts";

const transfer = {
  read: ["from", "to", "rate", "definition"],
  written: ["from", "to", "log"],
  updated: ["from", "to"],
  shared: new Set(["definition"]),
  mayQueue: true,
};
const allRead = ["from", "to", "rate"];

it.each([
  ["a first conflict", {}, 1, { kind: "queue", keys: ["from", "to"], step: undefined, mayReserve: true }],
  ["a second conflict", {}, 2, { kind: "queue", keys: ["from", "to"], step: 2, mayReserve: true }],
  ["a third conflict", {}, 3, { kind: "queue", keys: allRead, step: 3, mayReserve: true }],
  ["blind writes", { updated: [] }, 1, { kind: "queue", keys: allRead, step: undefined, mayReserve: true }],
  [
    "no writes",
    { written: [], updated: [] },
    2,
    { kind: "queue", keys: allRead, step: 2, mayReserve: false },
  ],
  ["the creation of a shared key", { updated: ["definition"] }, 1, { kind: "back-off", step: 2 }],
  ["a nested transaction's first conflict", { mayQueue: false }, 1, { kind: "at-once" }],
  ["its later ones", { mayQueue: false }, 4, { kind: "back-off", step: 4 }],
])("R89: plans the run after %s", (_, change, conflicts, expected) => {
  expect(planRerun({ ...transfer, ...change }, conflicts)).toEqual(expected);
});
