import { expect, it } from "vitest";
import { importsOf, withoutAliases } from "./modules.mjs";

it("finds every form of import, and none in a comment or a string", () => {
  const code = `import "a"; import {\n b } from 'b'; export * from "c"; export { d } from "d";
    await import("e"); require("f"); type G = import("g").G;
    // import("comment")
    const text = 'require("string")';`;
  expect(importsOf("a.ts", code).map(({ specifier }) => specifier)).toEqual([..."abcdefg"]);
});

it("redirects aliases and paths, also after characters of several bytes", () => {
  const file = "dist/adapters/keyv.d.ts";
  const code = '/* µ 😀 */ import "#client"; import "keyv"; import "./connection.ts";';
  expect(withoutAliases(file, code)).toBe(
    '/* µ 😀 */ import "../client/mod.js"; import "keyv"; import "./connection.js";',
  );
});
