/**
 * The module hook of typedoc.mjs, which resolves `typescript` to TypeScript 6.
 * @type {import("node:module").ResolveHook}
 */
export const resolve = (specifier, context, nextResolve) =>
  nextResolve(specifier === "typescript" ? "@typescript/typescript6" : specifier, context);
