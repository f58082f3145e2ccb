// What package managers require of the manifests. `npm run verify` runs the managers themselves.
import { readFileSync } from "node:fs";
import { expect, it } from "vitest";
import { withoutPrepare, withPrepare } from "./prepare-hook.mjs";

/** @param {string} path */
const textOf = (path) => readFileSync(new URL(`../../${path}`, import.meta.url), "utf8");
/** @param {string} path */
const read = (path) => JSON.parse(textOf(path));
const manifests = ["package.json", "packages/client/package.json"];

it.each(manifests)("%s has no install script, which pnpm would reject", (path) => {
  expect(Object.keys(read(path).scripts).filter((name) => /^(pre|post)?install$/.test(name))).toEqual([]);
});

it.each(manifests)("%s builds without a POSIX shell", (path) => {
  const { build, prepare, prepack, postpack } = read(path).scripts;
  for (const script of [build, prepare, prepack, postpack].filter(Boolean))
    expect(script).toMatch(/^node (-e "[^"$%]+" )?[\w ./]+$/);
});

it.each(manifests)("%s is the same after a pack has removed its prepare hook and restored it", (path) => {
  const packed = withoutPrepare(textOf(path));
  expect(JSON.parse(packed).scripts).toEqual({ ...read(path).scripts, prepare: undefined });
  expect(withPrepare(packed)).toBe(textOf(path));
  expect(withPrepare(textOf(path))).toBe(textOf(path));
});

it("kvorum accepts patches of its dependencies, and bundles none", () => {
  const { dependencies, bundleDependencies } = read("package.json");
  expect(Object.entries(dependencies).filter(([, range]) => !/^[~^]/.test(range))).toEqual([]);
  expect(bundleDependencies).toBeUndefined();
});

it("no dependency has an install script, or needs a peer, which Yarn may not find (ADR 107)", () => {
  /** @type {{ packages: Record<string, Record<string, object | undefined>> }} */
  const { packages } = read("package-lock.json");
  const installed = Object.entries(packages).filter(([path, { dev }]) => path !== "" && !dev);
  expect(installed.filter(([, { hasInstallScript }]) => hasInstallScript)).toEqual([]);
  const peers = installed.flatMap(([, { peerDependencies = {}, peerDependenciesMeta = {} }]) =>
    Object.keys(peerDependencies).filter((name) => !(name in peerDependenciesMeta)),
  );
  expect(peers).toEqual([]);
});

it("only TypeScript 7 provides the command tsc, although TypeDoc needs TypeScript 6", () => {
  /** @type {{ packages: Record<string, { bin?: Record<string, string> }> }} */
  const { packages } = read("package-lock.json");
  const hoisted = Object.keys(packages).filter((path) => path.lastIndexOf("node_modules/") === 0);
  expect(hoisted.filter((path) => packages[path]?.bin?.["tsc"])).toEqual(["node_modules/typescript"]);
});
