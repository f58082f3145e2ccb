import { expect, it } from "vitest";
import { supportedClusterVersion } from "./cluster-version.ts";
import { gates, hasFeature } from "./gates.ts";

it("R11: the newest gate is the version that this build supports", () => {
  expect(Math.max(...Object.values(gates))).toBe(supportedClusterVersion);
});

it("R11: a cluster has a feature from its gate on, and none without a version", () => {
  const versions = [undefined, null, 1, gates.scrub - 1, gates.scrub, gates.scrub + 1];
  expect(versions.filter((version) => hasFeature(version, "scrub"))).toEqual([gates.scrub, gates.scrub + 1]);
});
