import { expect, it } from "vitest";
import { checkClusterVersion } from "./command-versions.ts";

it("R11: sharing_enabled needs cluster version 6", () => {
  const command = { name: "config.set", changes: { sharing_enabled: false } } as const;
  expect(checkClusterVersion(command, 5)).toContain("needs cluster version 6");
  expect(checkClusterVersion(command, 6)).toBeUndefined();
});
