import { expect, it, onTestFinished, vi } from "vitest";
import { realClock } from "./clock.ts";

it("passes no negative delay to Node, which would print a warning into the log", () => {
  const setTimer = vi.spyOn(globalThis, "setTimeout");
  onTestFinished(() => setTimer.mockRestore());
  realClock().after(-0.25, () => {})();
  expect(setTimer).toHaveBeenCalledWith(expect.any(Function), 0);
});
