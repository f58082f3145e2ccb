import { readFileSync } from "node:fs";
import { posix } from "node:path";
import { expect, it } from "vitest";
import { importsOf } from "./support/source.ts";

const read = (path: string): string => readFileSync(new URL(`../${path}`, import.meta.url), "utf8");
const manifest: { imports: Record<string, { source: string }> } = JSON.parse(read("package.json"));

/** The source files that `entry` imports, statically or dynamically, directly or transitively. */
function importGraph(entry: string): string[] {
  const files = new Set([entry]);
  for (const file of files) {
    for (const name of importsOf(read(file))) {
      const path = name.startsWith(".") ? posix.join(file, "..", name) : manifest.imports[name]?.source;
      if (path !== undefined) files.add(posix.normalize(path));
    }
  }
  return [...files];
}

it("the kvorum command, which runs production nodes, imports no file from a testing/ folder", () => {
  const files = importGraph("cli/main.ts");
  expect(files).toEqual(
    expect.arrayContaining(["transport/nats/nats-wire.ts", "storage/rocks/rocks-engine.ts"]),
  );
  expect(files.filter((file) => file.includes("/testing/"))).toEqual([]);
});
