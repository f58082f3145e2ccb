import { readFileSync } from "node:fs";
import { expect, it } from "vitest";
import { withoutEngines } from "./lock-file.mjs";

const committed = readFileSync(new URL("../../package-lock.json", import.meta.url), "utf8");

it("removes the engines that an update has restored, and changes nothing else", () => {
  const updated = JSON.parse(committed);
  for (const name of ["@harperfast/rocksdb-js-darwin-arm64", "@nats-io/nuid"])
    updated.packages[`node_modules/${name}`].engines = { node: ">=22" };
  expect(withoutEngines(JSON.stringify(updated)), "npm run build corrects the lock file").toBe(committed);
});
