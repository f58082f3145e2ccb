import { expect, it } from "vitest";
import { fileDrill } from "../chaos/file-damage/drill.ts";
import { harmKinds } from "../chaos/file-damage/harm.ts";
import { fileKinds } from "../chaos/file-damage/structure.ts";
import { testScope } from "../support/launcher/test-scope.ts";

const scope = testScope();

it.runIf(process.platform === "linux")(
  "R7, R104, R116: a store with any damaged file has all its rows, or records the damage",
  async () => {
    const cases = await fileDrill(scope, { seed: 0, cases: 36, casesPerStore: 18, say: () => {} });
    expect(cases.filter(({ outcome }) => outcome === "violation")).toEqual([]);
    expect(new Set(cases.map(({ file }) => file))).toEqual(new Set(fileKinds));
    const detected = cases.filter(({ outcome }) => outcome === "damage");
    expect(new Set(detected.map(({ harm }) => harm))).toEqual(new Set(harmKinds));
  },
);
