/**
 * Runs tests against the build. vitest turns each use of an import into a property access with a getter,
 * and transforms every source again in each run. Node loads the modules in `dist/` with neither cost.
 * @module
 */
import { existsSync } from "node:fs";
import { join, relative } from "node:path";
import type { Plugin } from "vitest/config";

/**
 * Resolves each source that the build has compiled to its output, so that no module is loaded in both forms.
 * Test files, and the support that the build leaves out, still go through vitest.
 * @param root - the repository, with a current build
 */
export function builtModules(root: string): Plugin {
  return {
    name: "built-modules",
    enforce: "pre",
    async resolveId(specifier, importer, options) {
      const source = await this.resolve(specifier, importer, options);
      if (source === null || !source.id.endsWith(".ts")) return source;
      const output = join(root, "dist", relative(root, source.id)).replace(/\.ts$/, ".js");
      return existsSync(output) ? output : source;
    },
  };
}
