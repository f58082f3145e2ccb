import { expect, it } from "vitest";
import { valueBytesMax } from "#proto";
import { defaultLimits, windowsFor } from "./limits.ts";

it.each([1024, 2 ** 20, valueBytesMax])("R29: the limits have room for values of %i bytes", (valueBytes) => {
  const { windowBytes, minWindowBytes } = windowsFor(valueBytes);
  expect(windowBytes).toBeGreaterThanOrEqual(2 * valueBytes);
  expect(minWindowBytes).toBeGreaterThan(valueBytes);
  expect(defaultLimits.maxMessageBytes).toBeGreaterThanOrEqual(2 * valueBytes);
});
