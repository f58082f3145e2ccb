import { expect, it } from "vitest";
import { History } from "../history.ts";
import { checkExpiry } from "./expiry.ts";

/** A stale read, called `lateMs` after the expiry, finds the key. Clocks may be off by 100 ms. */
function check(lateMs: number): void {
  const history = new History();
  const read = history.begin("c1", "k", { kind: "staleGet" }, 500 + lateMs);
  history.end(read, { kind: "found", revision: 1, value: "v", expiresMs: 10_500 }, 9_000);
  checkExpiry(history, { zeroMs: 10_000, offMsMax: 100 });
}

it("R26: a key may be found a second after its expiry, and no later", () => {
  expect(() => check(1_100)).not.toThrow();
  expect(() => check(1_101)).toThrow(/1101 ms after its expiry/);
});
