import { fileURLToPath } from "node:url";
import { gzipSync } from "node:zlib";
import { build, type Rollup } from "vite";
import { expect, it } from "vitest";

/** The client as a web page would bundle it. */
async function bundle(): Promise<Rollup.OutputChunk> {
  const input = fileURLToPath(new URL("mod.ts", import.meta.url));
  const built = await build({
    configFile: false,
    logLevel: "error",
    resolve: { conditions: ["source"] },
    build: { write: false, minify: true, rolldownOptions: { input, preserveEntrySignatures: "strict" } },
  });
  const chunks = [built].flat().flatMap((one) => ("output" in one ? one.output : []));
  const [chunk] = chunks;
  if (chunk?.type !== "chunk" || chunks.length > 1) throw new Error("it is one file");
  return chunk;
}

it("the client bundle has no server code and no dependency, and is under 64.7 KB gzipped", async () => {
  const { code, imports, moduleIds } = await bundle();
  expect([imports, moduleIds.filter((id) => !/\/client\/(\w+\/)*[\w-]+\.ts$/.test(id))]).toEqual([[], []]);
  expect(code).toContain("KvorumError");
  expect(code).not.toMatch(/getBuiltinModule|AsyncLocalStorage/);
  // This limit is not to be raised. A feature that does not fit must replace other code.
  expect(gzipSync(code).length).toBeLessThan(64_700);
});
