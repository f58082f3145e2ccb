import { expect, it } from "vitest";
import { previousClusterVersion, supportedClusterVersion } from "./cluster-version.ts";
import { gates, hasFeature } from "./gates.ts";

it("R11: the newest gate is the version that this build supports", () => {
  expect(Math.max(...Object.values(gates))).toBe(supportedClusterVersion);
});

it("R11: a cluster has a feature from its gate on, and none without a version", () => {
  const since = gates.claims;
  const versions = [undefined, 1, since - 1, since, since + 1];
  expect(versions.filter((version) => hasFeature(version, "claims"))).toEqual([since, since + 1]);
});

it("R141: only features that the previous release lacks have a gate", () => {
  expect(Object.values(gates).filter((version) => version <= previousClusterVersion)).toEqual([]);
});
