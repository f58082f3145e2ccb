import { readFileSync } from "node:fs";
import { expect, it } from "vitest";

const read = (path: string): string => readFileSync(new URL(`../${path}`, import.meta.url), "utf8");

it("the walks of docs/architecture.md name functions that are in their files", () => {
  const steps = [...read("docs/architecture.md").matchAll(/^\| \d \| `(.+?)`.*\| `(.+)` \|$/gm)];
  expect(steps.length).toBeGreaterThan(10);
  const missing = steps.flatMap(([, file = "", names = ""]) =>
    names
      .split("`, `")
      .filter((name) => !new RegExp(`\\s${name}[(<:]`).test(read(file)))
      .map((name) => `${name} in ${file}`),
  );
  expect(missing).toEqual([]);
});
