import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { overloadMechanisms } from "#proto";
import { root } from "./support/launcher/root.ts";

const page = readFileSync(join(root, "docs/internals/overload.md"), "utf8");

function matchesOf(pattern: RegExp): string[] {
  return [...page.matchAll(pattern)].map(([, found = ""]) => found);
}

it("the page on overload names each value of rejected_by", () => {
  expect(overloadMechanisms.filter((name) => !page.includes(`\`${name}\``))).toEqual([]);
});

it("the page on overload names only files and metrics that exist", () => {
  const metrics = readFileSync(join(root, "docs/reference/metrics.md"), "utf8");
  expect(matchesOf(/`([\w/-]+\.ts)`/g).filter((path) => !existsSync(join(root, path)))).toEqual([]);
  expect(matchesOf(/`(kvorum_\w+)`/g).filter((name) => !metrics.includes(`\`${name}\``))).toEqual([]);
});
