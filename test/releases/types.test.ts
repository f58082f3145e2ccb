// @module-tag slow
import { expect, it } from "vitest";
import { root } from "../support/launcher/root.ts";
import {
  type Declarations,
  declarationsOf,
  incompatibilities,
  recordedDeclarations,
} from "./declarations.ts";
import { releases } from "./list.ts";

/** Release 0.7.0 is incompatible with some types of these releases, and no build can match both. */
const beforeTheCheck = ["2427d1a", "c9b19ee", "8f93904", "406752c1"];

/**
 * A program has one `KvorumError`, that of the installed build. The comparison has two, and their difference,
 * which release 0.7.0 made, would count against every new overload with an `onInvalid` callback.
 */
function withRejectedBy(release: Declarations): Declarations {
  const path = "dist/client/base/errors.d.ts";
  const member = "readonly rejectedBy: string | undefined;";
  return { ...release, [path]: release[path]!.replace(/class KvorumError.*\{/, `$& ${member}`) };
}

/**
 * `kv.admin` may gain members, which would count against every type that mentions `Kvorum`. It is therefore
 * compared as an `Admin`. `client/admin/admin.test.ts` checks that it is one.
 */
function withPlainAdmin(build: Declarations): Declarations {
  const path = "dist/client/kvorum.d.ts";
  const plain = 'get admin(): import("./mod.js").Admin;';
  return { ...build, [path]: build[path]?.replace("get admin(): ClientAdmin;", plain) ?? "" };
}

/** The same holds for the result of `kv.at`, which is compared as `Keys`. */
function withPlainViews(build: Declarations): Declarations {
  const path = "dist/client/view.d.ts";
  return { ...build, [path]: build[path]?.replace(/^ *at[<(].*$/gm, "") ?? "" };
}

/**
 * A program has one `Kvorum`, that of the installed build, and its private fields exclude test doubles. The
 * comparison has two, so a new method would count against every type that mentions the class.
 */
function withoutClose(build: Declarations): Declarations {
  const path = "dist/client/kvorum.d.ts";
  const methods = /^ *(close|\[Symbol\.asyncDispose\])\(\): Promise<void>;$/gm;
  return { ...build, [path]: build[path]?.replace(methods, "") ?? "" };
}

const comparable = (build: Declarations): Declarations => withoutClose(withPlainViews(withPlainAdmin(build)));

it.each(releases)("programs and test doubles that compiled against %s still compile", (release) => {
  const accepted = beforeTheCheck.includes(release) ? recordedDeclarations("98d3d571") : undefined;
  const recorded = comparable(recordedDeclarations(release));
  const declared = release === "406752c1" ? withRejectedBy(recorded) : recorded;
  expect(incompatibilities(declared, comparable(declarationsOf(root)), accepted)).toEqual({});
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
