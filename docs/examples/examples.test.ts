import { readdirSync, readFileSync } from "node:fs";
import { expect, it } from "vitest";

const here = new URL("./", import.meta.url);
const read = (path: string): string => readFileSync(new URL(path, here), "utf8");

/** Normalizes whitespace, because indentation and line breaks differ between a page and a test. */
const bare = (code: string): string => code.replace(/\s+/g, " ").trim();

const examples = readdirSync(here, { recursive: true, encoding: "utf8" })
  .filter((name) => name.endsWith(".ts"))
  .concat("../../adapters/adapters.isolated.test.ts")
  .map((name) => bare(read(name)))
  .join("\n");

it("every example of other-languages.md is a part of its Python file", () => {
  const page = read("../guides/other-languages.md");
  const blocks = [...page.matchAll(/^```python\n(.*?)^```$/gms)].map(([, code]) => bare(code ?? ""));
  expect(blocks.length).toBeGreaterThan(0);
  expect(blocks.filter((code) => !bare(read("kvorum_http.py")).includes(code))).toEqual([]);
});

it.each([
  "tutorial.md",
  "testing.md",
  "recipes.md",
  "adapters.md",
  "collections.md",
  "schemas.md",
  "queues.md",
  "queue-timing.md",
])("every example of %s runs as a test", (page) => {
  const blocks = [...read(`../guides/${page}`).matchAll(/^```ts\n(.*?)^```$/gms)].map(
    ([, code]) => code ?? "",
  );
  expect(blocks.length).toBeGreaterThan(0);
  // Imports are matched separately, because a test has them at the top of its file.
  const parts = blocks.flatMap((code) => {
    const lines = code.split("\n");
    const rest = lines.filter((line) => !line.startsWith("import "));
    return [...lines.filter((line) => line.startsWith("import ")), rest.join("\n")].map(bare);
  });
  expect(parts.filter((part) => !examples.includes(part))).toEqual([]);
});
