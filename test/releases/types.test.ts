// @module-tag slow
import { expect, it } from "vitest";
import { root } from "../support/launcher/root.ts";
import {
  type Declarations,
  declarationsOf,
  incompatibilities,
  recordedDeclarations,
} from "./declarations.ts";
import { previousRelease } from "./list.ts";

/** `kv.admin` may gain members, which would count against every type that mentions `Kvorum`. */
function withPlainAdmin(build: Declarations): Declarations {
  const path = "dist/client/kvorum.d.ts";
  return { ...build, [path]: build[path]?.replace(/get admin\(\): \w+;/, "get admin(): object;") ?? "" };
}

/** The result of `kv.at` may gain members too, and is compared as `Keys`. */
function withPlainViews(build: Declarations): Declarations {
  const path = "dist/client/view.d.ts";
  return { ...build, [path]: build[path]?.replace(/^ *at[<(].*$/gm, "") ?? "" };
}

/** The values that results have gained, which break only an exhaustive switch. The changelog names them. */
function withoutAddedValues(build: Declarations): Declarations {
  const errors = "dist/client/base/errors.d.ts";
  const schemas = "dist/proto/api/admin-schemas.d.ts";
  return {
    ...build,
    [errors]: build[errors]?.replaceAll(' | "committed"', "") ?? "",
    [schemas]: build[schemas]?.replaceAll(/("waiting", .*), "cancelled"/g, "$1") ?? "",
  };
}

it("programs and test doubles that compiled against the previous release still compile", () => {
  const recorded = withPlainViews(withPlainAdmin(recordedDeclarations(previousRelease)));
  const build = withoutAddedValues(withPlainViews(withPlainAdmin(declarationsOf(root))));
  expect(incompatibilities(recorded, build)).toEqual({});
});

it("the comparison reports each kind of incompatible change, and passes compatible additions", () => {
  const changes = {
    Optional: ["{ a: T }", "{ a: T; b?: T }"],
    ClientAdmin: ["{ a: T }", "{ a: T; b: T }"],
    Added: ["{ a: T }", "{ a: T; b: T }"],
    Nested: ["{ get(): Promise<{ a: T }> }", "{ get(): Promise<{ a: T; b: T }> }"],
    Removed: ["{ a: T; b?: T }", "{ a: T }"],
    Loosened: ["{ a: T }", "{ a?: T }"],
    Retyped: ["{ a: T }", "{ a: number }"],
  };
  const version = (at: number): Declarations => ({
    "package.json": JSON.stringify({ type: "module", exports: { ".": { types: "./mod.d.ts" } } }),
    "mod.d.ts": Object.entries(changes)
      .map(([name, bodies]) => `export interface ${name}<T> ${bodies[at]}\n`)
      .join(""),
  });
  const incompatible = Object.keys(changes)
    .slice(2)
    .map((name) => `kvorum ${name}`);
  expect(Object.keys(incompatibilities(version(0), version(1)))).toEqual(incompatible);
});
