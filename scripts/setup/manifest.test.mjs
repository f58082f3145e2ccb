// What package managers require of the manifests. `npm run verify` runs the managers themselves.
import { readFileSync } from "node:fs";
import { expect, it } from "vitest";

/** @param {string} path */
const read = (path) => JSON.parse(readFileSync(new URL(`../../${path}`, import.meta.url), "utf8"));
const manifests = ["package.json", "packages/client/package.json"];

it.each(manifests)("%s has no install script, which pnpm would reject", (path) => {
  expect(Object.keys(read(path).scripts).filter((name) => /^(pre|post)?install$/.test(name))).toEqual([]);
});

it.each(manifests)("%s builds without a POSIX shell", (path) => {
  const { build, prepare, prepack } = read(path).scripts;
  for (const script of [build, prepare, prepack].filter(Boolean))
    expect(script).toMatch(/^node (-e "[^"$%]+" )?[\w ./]+$/);
});

it("kvorum has no indirect dependency, whose version Yarn would choose: use devDependencies (ADR 21)", () => {
  const { dependencies, bundleDependencies } = read("package.json");
  const { packages } = read("package-lock.json");
  expect(bundleDependencies).toEqual(Object.keys(dependencies));
  for (const name of bundleDependencies)
    expect(packages[`node_modules/${name}`].dependencies, name).toBeUndefined();
});
