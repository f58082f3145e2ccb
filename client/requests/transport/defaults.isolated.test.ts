import { expect, it, onTestFinished, vi } from "vitest";
import { defaultSeams } from "./defaults.ts";

it.each([
  [-0.25, 0],
  [2 ** 40, 2 ** 31 - 1],
])("a delay of %d ms becomes %d, so that Node prints no warning", (delayMs, expectedMs) => {
  const setTimer = vi.spyOn(globalThis, "setTimeout");
  onTestFinished(() => setTimer.mockRestore());
  defaultSeams.after(delayMs, () => {})();
  expect(setTimer).toHaveBeenCalledWith(expect.any(Function), expectedMs);
});
